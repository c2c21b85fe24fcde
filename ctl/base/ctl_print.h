/* SPDX-License-Identifier: BSD-3-Clause */
/* Status answers as text for people. */
#ifndef DETOUR_HEALTH_CTL_PRINT_H
#define DETOUR_HEALTH_CTL_PRINT_H

#include <jansson.h>
#include <stdbool.h>
#include <stdio.h>

enum ctl_part {
    CTL_ALL,
    CTL_PATHS, /* of each LUN */
    CTL_PEERS  /* of a plugin */
};

/* ctl_print_status - one process' status answer, or a part of it.
 *
 * Fields that are missing or null are "-"; unknown ones are passed over.
 * lun, if not NULL, leaves out a proxy's other LUNs.  Control characters in
 * strings, which may come from other hosts, are replaced in status.
 */
void ctl_print_status(FILE *f, json_t *status, const char *lun,
                      enum ctl_part part);

/* ctl_print_causes - each of causes() with its LUNs and its advice. */
void ctl_print_causes(FILE *f, const json_t *causes);

/* ctl_scrub - replaces control characters in every string of j: a peer's words
 * must not move the reader's cursor. */
void ctl_scrub(json_t *j);

/* ctl_serves - does this answer's process have to do with lun, and with
 * client?  NULL: any; a proxy has no client. */
bool ctl_serves(const json_t *status, const char *lun, const char *client);

#endif
