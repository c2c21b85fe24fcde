/* SPDX-License-Identifier: BSD-3-Clause */
/* detourctl unreachable: lists the hosts that may have died. */
#ifndef DETOUR_HEALTH_CTL_UNREACHABLE_H
#define DETOUR_HEALTH_CTL_UNREACHABLE_H

#include "ctl/ctl.h"

/* ctl_unreachable - the command; returns its exit status. */
int ctl_unreachable(struct ctl *c);

#endif
