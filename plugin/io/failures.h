/* SPDX-License-Identifier: BSD-3-Clause */
/* The errors that this process has returned to its clients. */
#ifndef DETOUR_PLUGIN_IO_FAILURES_H
#define DETOUR_PLUGIN_IO_FAILURES_H

#include <jansson.h>

#include "lun/lun.h"

/* failures_note - a request has ended with error, a -errno.
 *
 * A request that was cancelled, or refused at a stop, is not counted.
 *
 * threads: any
 */
void failures_note(enum lun_op op, int error);

/* failures_status - {"count"}, and of the last one "operation", "error" (such as
 * "ENOSPC") and "age_s".
 *
 * errors:  NULL: out of memory
 * threads: any
 */
json_t *failures_status(void);

#endif
