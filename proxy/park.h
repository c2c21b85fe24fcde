/* SPDX-License-Identifier: BSD-3-Clause */
/* One thread for all standby connections, which only ask NBD_OPT_INFO. */
#ifndef DETOUR_PROXY_PARK_H
#define DETOUR_PROXY_PARK_H

struct conn;

/* park_add - call conn_answer whenever c has input or an order, or its idle_ms
 * has come, until c needs a thread again.
 *
 * errors:  -errno
 * owns:    c, unless it fails
 * threads: c's own, which exits next
 */
int park_add(struct conn *c);

#endif
