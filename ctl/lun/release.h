/* SPDX-License-Identifier: BSD-3-Clause */
/* May a LUN be given back, to be written to without detour?  Judged from what
 * the hosts say; no I/O, no clock. */
#ifndef DETOUR_HEALTH_RELEASE_H
#define DETOUR_HEALTH_RELEASE_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

#include "common/config/config.h"
#include "lun/lun.h"

/* release_users - which of the other members use the LUN, or may?
 *
 * routes is ctl_routes_of_lun.  A host that has not answered there must be named:
 * off[i] for the configuration's host i.  cluster is /cluster of a detour-health, or
 * NULL.  It clears nobody, but can show that a named host still uses the LUN.
 *
 * returns: an array of {"host", "reason", "advice"}, empty: nobody
 */
json_t *release_users(const struct config *c, const struct config_lun *l,
                      const json_t *routes, const json_t *cluster,
                      const bool *off);

/* release_foreign - a key that no host of this cluster can have set; 0: all
 * are ours. */
uint64_t release_foreign(const struct lun_keys *k, unsigned cluster_number);

/* release_next_host - the number of a host that has a key there, after the one
 * with number after; 0: no more. */
unsigned release_next_host(const struct lun_keys *k, unsigned after);

#endif
