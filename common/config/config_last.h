/* SPDX-License-Identifier: BSD-3-Clause */
/* The last configuration without errors, so that a typo does not stop I/O.
 *
 * Plugins and the proxy save a copy of each file that they start or reload
 * with.  If detour.conf has errors later, they are reported and the copy is
 * used, as a process that refuses a reload keeps its old configuration.
 */
#ifndef DETOUR_CONFIG_LAST_H
#define DETOUR_CONFIG_LAST_H

#include "common/config/config.h"

/* In statedir, and in rundir for readers that are not root.  The files of a LUN
 * have a dot in their names. */
#define CONFIG_LAST_FILE "last-good-config"

/* config_last_save - save the file of c as the last good one.
 *
 * Best effort: without a copy, a file with errors is refused.
 */
void config_last_save(const struct config *c);

/* config_last_refuse - note why this process refused a reload; "": it did not.
 * config_last_refusal - copy that text, for the process's status.
 *
 * threads: any
 */
void config_last_refuse(const char *why);
void config_last_refusal(char *why, size_t len);

/* config_last_serve - load file for the plugin of lun, or for the proxy if lun
 * is NULL, and save it.
 *
 * The copy is used only if what can be read of file agrees with it on all that
 * decides where writes go and how they are fenced.  A plugin needs the CHAP
 * secret of its own LUN only; errors in the TLS files are warnings for it.
 *
 * errors:  as config_load
 */
struct config *config_last_serve(const char *file, const char *lun,
                                 FILE *errors);

/* config_last_observe - load file with load, for a program that only talks to
 * the running processes.  The copy is what they use, so no more is compared.
 *
 * errors:  as load
 */
struct config *config_last_observe(struct config *(*load)(const char *, FILE *),
                                   const char *file, FILE *errors);

/* config_last_complete - the same for a command whose answer must cover every
 * host and LUN.  The copy is not used if file has a host or a LUN, or a host of
 * a LUN, that the copy lacks: other hosts may be using it already.
 *
 * errors:  as load
 */
struct config *config_last_complete(struct config *(*load)(const char *,
                                                           FILE *),
                                    const char *file, FILE *errors);

#endif
