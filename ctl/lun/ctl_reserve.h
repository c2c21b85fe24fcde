/* SPDX-License-Identifier: BSD-3-Clause */
/* detourctl reserve, unreserve and prune: a LUN's reservation and keys. */
#ifndef DETOUR_CTL_RESERVE_H
#define DETOUR_CTL_RESERVE_H

#include "ctl/base/ctl.h"
#include "lun/lun.h"

/* ctl_reserve - reserve c->lun if all of its hosts have registered all their paths,
 * or with c->force.
 *
 * returns: CTL_AS_WANTED: it is reserved; CTL_NOT_AS_WANTED: keys are missing
 */
int ctl_reserve(struct ctl *c);

/* ctl_unreserve - remove the reservation of c->lun while detour runs.  With
 * c->dry_run, only read from the array whether there is one.
 *
 * returns: CTL_AS_WANTED: it is not reserved; CTL_NOT_AS_WANTED: a host does
 *          not have reserve = never, or has no key; with c->dry_run: it is
 *          reserved
 */
int ctl_unreserve(struct ctl *c);

/* ctl_prune - fence the hosts of this cluster that have a key on c->lun, but
 * are not among its hosts.
 *
 * returns: CTL_AS_WANTED: no such key is left; CTL_NOT_AS_WANTED: there is one,
 *          and the LUN is not reserved
 */
int ctl_prune(struct ctl *c);

/* ctl_reserve_look - lun_look and lun_get_keys; waits for a path until end_ms.
 *
 * errors:  as lun_look
 */
int ctl_reserve_look(struct lun *lun, bool *reserved, struct lun_keys *keys,
                     uint64_t end_ms);

#endif
