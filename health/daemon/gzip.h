/* SPDX-License-Identifier: BSD-3-Clause */
/* gzip as an HTTP content coding. */
#ifndef DETOUR_HEALTH_GZIP_H
#define DETOUR_HEALTH_GZIP_H

#include <stdbool.h>
#include <stdio.h>

/* gzip_is_accepted - does this Accept-Encoding, which may be NULL, name gzip?
 *
 * source:  RFC 9110, 12.5.3 */
bool gzip_is_accepted(const char *header);

/* gzip_open - a stream that compresses into to, so that the plain text is never
 * in memory as a whole.  fclose completes it, and returns EOF after any error.
 *
 * errors:  NULL: out of memory
 * owns:    to stays the caller's, who closes it afterwards */
FILE *gzip_open(FILE *to);

#endif
