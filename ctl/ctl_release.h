/* SPDX-License-Identifier: BSD-3-Clause */
/* detourctl release: gives a LUN back. */
#ifndef DETOUR_HEALTH_CTL_RELEASE_H
#define DETOUR_HEALTH_CTL_RELEASE_H

#include "ctl/ctl.h"

/* ctl_release - args: the LUN, then hosts that are off.
 *
 * returns: CTL_AS_WANTED: no key and no reservation is left on the LUN
 */
int ctl_release(struct ctl *c);

#endif
