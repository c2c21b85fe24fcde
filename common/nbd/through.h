/* SPDX-License-Identifier: BSD-3-Clause */
/* How a plugin and detour-device agree on the mark "write through" of
 * plugin/front/through.h. */
#ifndef DETOUR_COMMON_NBD_THROUGH_H
#define DETOUR_COMMON_NBD_THROUGH_H

#include <string.h>

#include "common/topology.h"

/* Follows TOPOLOGY_DESCRIPTION while a new device may get the mark. */
#define THROUGH_ALLOWED " cache=none"

/* Follows TOPOLOGY_DEVICE_EXPORT or UBLK_EXPORT if the device has or gets it. */
#define THROUGH_SUFFIX "/through"
#define THROUGH_EXPORT TOPOLOGY_DEVICE_EXPORT THROUGH_SUFFIX

/* Of rundir and the plugin's PID.  By this empty file, the plugin asks for the removal
 * of the mark.  detour-device then connects to THROUGH_REMOVED_EXPORT. */
#define THROUGH_REQUEST_FILE   "%s/cache-%d"
#define THROUGH_REMOVED_EXPORT TOPOLOGY_DEVICE_EXPORT "/back"

enum through_client {
    THROUGH_OTHER,
    THROUGH_UNMARKED, /* a block device */
    THROUGH_MARKED,   /* likewise */
    THROUGH_REMOVED,
};

/* through_client - what an NBD export's name of len bytes stands for. */
static inline enum through_client
through_client(const void *name, size_t len)
{
    static const char *const names[] = {
        [THROUGH_UNMARKED] = TOPOLOGY_DEVICE_EXPORT,
        [THROUGH_MARKED] = THROUGH_EXPORT,
        [THROUGH_REMOVED] = THROUGH_REMOVED_EXPORT,
    };

    for (enum through_client c = THROUGH_UNMARKED; c <= THROUGH_REMOVED; c++)
        if (len == strlen(names[c]) && memcmp(name, names[c], len) == 0)
            return c;
    return THROUGH_OTHER;
}

#endif
