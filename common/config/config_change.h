/* SPDX-License-Identifier: BSD-3-Clause */
/* May a running process go on with another configuration? */
#ifndef DETOUR_CONFIG_CHANGE_H
#define DETOUR_CONFIG_CHANGE_H

#include "common/config/config.h"

enum config_change {
    CONFIG_SAME,    /* for this host's LUNs */
    CONFIG_APPLIES, /* once the process begins anew */
    CONFIG_REFUSED, /* other processes, or what is on the LUN, depend on it */
};

/* config_change - hold next against now; why: what to do when it is refused.
 *
 * What must change on all hosts, or in all processes of this one, at the same
 * time is refused: the names and numbers by which keys on a LUN are known, the
 * way of fencing, what a LUN's name stands for, where locks and state are.  So
 * is a host that is missing, through which writes may still come.
 */
enum config_change config_change(const struct config *now,
                                 const struct config *next, char *why,
                                 size_t len);

#endif
