/* SPDX-License-Identifier: BSD-3-Clause */
/* JSON as the control sockets and detour-health serve it. */
#ifndef DETOUR_CONTROL_COMPACT_H
#define DETOUR_CONTROL_COMPACT_H

#include <jansson.h>

#define COMPACT_FLAGS (JSON_COMPACT | JSON_REAL_PRECISION(12) | JSON_ENCODE_ANY)

/* compact_json - the text of json_dumps(value, COMPACT_FLAGS), made faster.
 *
 * shapes:  value does not contain itself
 * errors:  NULL without memory, or if value is NULL or has invalid UTF-8
 * owns:    the caller frees the text
 */
char *compact_json(const json_t *value);

#endif
