/* SPDX-License-Identifier: BSD-3-Clause */
/* Lists of LUN, host and process names in messages that cover many of them. */
#ifndef DETOUR_HEALTH_NAMES_H
#define DETOUR_HEALTH_NAMES_H

#include <jansson.h>
#include <stddef.h>

/* Room for what names_print writes. */
#define NAMES_TEXT_MAX 400

/* Follows advice that was written for the first of several names. */
#define NAMES_LIKEWISE " (likewise for the others)"

/* names_add - insert name into an array that is kept in natural order (lun2
 * before lun10) and holds no name twice.
 *
 * errors:  -1: out of memory, or names is NULL
 */
int names_add(json_t *names, const char *name);

/* names_print - "db, lun1 to lun40 and web"; a long list ends in "and 7 more".
 *
 * shapes:  names is in natural order; text has room for NAMES_TEXT_MAX bytes
 * returns: text
 */
const char *names_print(const json_t *names, char *text);

/* names_count - the only name, or "40 LUNs" for plural = "LUNs".
 *
 * shapes:  text has room for NAMES_TEXT_MAX bytes
 * returns: text
 */
const char *names_count(const json_t *names, const char *plural, char *text);

/* names_mask - copy message, with mask in place of name where that stands as a
 * whole word. */
void names_mask(const char *message, const char *name, const char *mask,
                char *to, size_t room);

/* names_advise - copy advice that was written for name, the first of several.
 * If it has that name, a sentence follows that covers the others. */
void names_advise(const char *advice, const char *name, char *to, size_t room);

/* names_key - what remains of a message about name without that name and
 * without durations: messages with equal keys have one cause. */
void names_key(const char *message, const char *name, char *to, size_t room);

/* names_ranges - one message for several that have the same key.  Where their
 * durations differ, it has the range: "(11 to 14 s)". */
void names_ranges(const json_t *messages, char *to, size_t room);

/* names_this_host - copy a host's message for a reader on another host: "this
 * host" becomes "host NAME", or "each host" if name is NULL. */
void names_this_host(const char *message, const char *name, char *to,
                     size_t room);

#endif
