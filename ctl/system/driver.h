/* SPDX-License-Identifier: BSD-3-Clause */
/* Whether this host has a faster driver than driver = auto selects. */
#ifndef DETOUR_CTL_SYSTEM_DRIVER_H
#define DETOUR_CTL_SYSTEM_DRIVER_H

#include "common/config/config.h"

#define DRIVER_SLOWER                                                          \
    "driver = auto selects nbd on this kernel. Large requests cost three to "  \
    "five times as much CPU time with nbd as with ublk."
#define DRIVER_ADVICE                                                          \
    "Set driver = ublk, unless a LUN must grow while its device is in use: "   \
    "ublk can do that only from Linux 6.16. An existing device keeps its "     \
    "driver until you stop its users and restart detour-device."

/* driver_is_slower - does a LUN of the host below root get nbd only because ublk
 * could not grow its device? */
bool driver_is_slower(const char *root, const struct config *c);

#endif
