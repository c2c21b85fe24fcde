/* SPDX-License-Identifier: BSD-3-Clause */
/* detourctl settled. */
#ifndef DETOUR_HEALTH_CTL_SETTLED_H
#define DETOUR_HEALTH_CTL_SETTLED_H

#include "ctl/ctl.h"

/* ctl_settled - carries out the command, as detourctl(8) tells.
 *
 * returns: the exit status */
int ctl_settled(struct ctl *c);

#endif
