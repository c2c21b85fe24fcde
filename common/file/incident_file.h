/* SPDX-License-Identifier: BSD-3-Clause */
/* A plugin's recent incidents: a JSON array in statedir, the oldest first.
 * docs/api.md lists the fields, under detourctl events. */
#ifndef DETOUR_COMMON_INCIDENT_FILE_H
#define DETOUR_COMMON_INCIDENT_FILE_H

#include <jansson.h>

/* The file's name, from LUN and client. */
#define INCIDENT_FILE      "%s@%s.incidents"
/* The one that has not ended, in the same format. */
#define INCIDENT_FILE_ONGOING "%s@%s.ongoing"
#define INCIDENT_FILE_KEEP 50
/* Status and the status page show those of the last day. */
#define INCIDENT_SHOWN_S 86400

/* incident_file_read - a new array; empty if the file is missing or damaged. */
json_t *incident_file_read(const char *path);

/* incident_file_write - replace the file with this array.
 * incident_file_add - append one, and drop the oldest beyond the limit.
 *
 * errors:  -errno
 * threads: one writer per file; it waits for the disk */
int incident_file_write(const char *path, const json_t *all);
int incident_file_add(const char *path, json_t *incident);

#endif
