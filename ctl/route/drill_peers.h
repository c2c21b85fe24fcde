/* SPDX-License-Identifier: BSD-3-Clause */
/* What a drill asks the other hosts before it moves any I/O. */
#ifndef DETOUR_CTL_DRILL_PEERS_H
#define DETOUR_CTL_DRILL_PEERS_H

#include "common/config/config.h"

/* drill_peers_take_turn - become the cluster's only drill of l.
 *
 * returns: NULL, or a new text that says why not
 * owns:    the caller closes *lock, unless it is negative, to end the turn
 */
char *drill_peers_take_turn(const struct config *c, const struct config_lun *l,
                            int *lock);

/* drill_peers_test_write - have a peer call lun_test_write; errors as there. */
int drill_peers_test_write(const struct config *c, const struct config_lun *l,
                           const char *peer);

#endif
