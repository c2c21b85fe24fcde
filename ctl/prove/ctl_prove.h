/* SPDX-License-Identifier: BSD-3-Clause */
/* detourctl prove: is this array fit for fence = pr? */
#ifndef DETOUR_HEALTH_CTL_PROVE_H
#define DETOUR_HEALTH_CTL_PROVE_H

#include "ctl/ctl.h"

/* ctl_prove - args: a device, as the configuration names it.
 *
 * returns: CTL_AS_WANTED: no rule failed
 */
int ctl_prove(struct ctl *c);

#endif
