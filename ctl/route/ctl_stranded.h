/* SPDX-License-Identifier: BSD-3-Clause */
/* Which hosts have no route but through this host's proxy? */
#ifndef DETOUR_CTL_STRANDED_H
#define DETOUR_CTL_STRANDED_H

#include "ctl/base/ctl.h"

/* ctl_stranded - the names of those hosts, among the ones that proxy, a status
 * of this host's proxy, shows as carried for c->lun or for any LUN.
 *
 * A host's own proxy knows best.  Without its answer, a host has another
 * route if this host's plugin sees any proxy ready for the LUN.
 *
 * shapes:  silent lists the hosts whose proxy is not worth asking
 *          again, and is added to
 * owns:    the caller releases the result
 */
json_t *ctl_stranded(const struct ctl *c, const json_t *proxy, json_t *silent);

/* ctl_stranded_extend_stop - with --wait, as in the proxy's ExecStop=, ask
 * systemd for more time.  ctl_stranded does so for each host, because every
 * silent one takes seconds.
 */
void ctl_stranded_extend_stop(const struct ctl *c);

#endif
