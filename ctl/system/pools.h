/* SPDX-License-Identifier: BSD-3-Clause */
/* libvirt's LVM pools that name their devices.  Each time it starts, libvirt
 * compares those names with the output of pvs, and stops a pool that differs. */
#ifndef DETOUR_CTL_SYSTEM_POOLS_H
#define DETOUR_CTL_SYSTEM_POOLS_H

#include <jansson.h>

/* Takes a pool's name, and removes the devices from its definition. */
#define POOLS_REMEDY "detour-fix-pool"

/* Takes the pool's name and a device. */
#define POOLS_RISK                                                             \
    "The libvirt pool %s names %s. Once LVM uses another device, the pool "    \
    "becomes inactive at libvirt's next start, and its VMs do not start."

/* pools_naming - a new list of the defined or running pools of the type
 * logical that name the disk with that kernel name, by any of its paths. */
json_t *pools_naming(const char *root, const char *disk);

#endif
