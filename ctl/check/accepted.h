/* SPDX-License-Identifier: BSD-3-Clause */
/* The findings that the administrator has accepted on this host.
 *
 * They are in accepted.json beside the configuration file, where only root can
 * write: {"format": 1, "accepted": {NAME: [ABOUT, ...]}}. */
#ifndef DETOUR_CTL_CHECK_ACCEPTED_H
#define DETOUR_CTL_CHECK_ACCEPTED_H

#include <jansson.h>
#include <stdbool.h>

#define ACCEPTED_ADVICE "Remove the file, and repeat detourctl accept."

/* accepted_load - a new object, which is empty if there is no file.
 *
 * errors:  NULL, and a message in *why, which the caller frees */
json_t *accepted_load(const char *config_file, char **why);

/* accepted_mark - set or remove the field "accepted" of a finding.  Returns
 * whether it is set.  accepted may be NULL. */
bool accepted_mark(const json_t *accepted, json_t *finding);

/* accepted_publish - mark the findings, and save them for status.
 *
 * errors:  those of survey_save */
int accepted_publish(const char *config_file, const char *rundir,
                     json_t *findings);

#endif
