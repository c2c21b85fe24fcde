/* SPDX-License-Identifier: BSD-3-Clause */
/* Whether the peers are reached only over the network ports of a LUN's paths. */
#ifndef DETOUR_CTL_SYSTEM_CABLES_H
#define DETOUR_CTL_SYSTEM_CABLES_H

#include "common/config/config.h"

enum { CABLES_SHARED = 1, CABLES_UNKNOWN };

/* cables_shared - VLANs, bonds and bridges count as the ports below them.
 *
 * returns: 0 some peer is reachable without those ports, or the LUN uses none;
 *          CABLES_SHARED no peer is, and *names lists the ports;
 *          CABLES_UNKNOWN *names lists interfaces whose ports are not visible
 * owns:    the caller frees *names
 * errors:  -errno a route is unknown
 */
int cables_shared(const char *root, const struct config *c,
                  const struct config_lun *l, char **names);

#define CABLES_RISK                                                            \
    "Every peer is reached over ports that also carry the SAN (%s). If these " \
    "fail, VMs freeze."
#define CABLES_ADVICE "Give the hosts an address on another network adapter."
#define CABLES_UNKNOWN_RISK                                                    \
    "It is unknown whether the peers and the SAN share a network port: Linux " \
    "shows no hardware below %s. If a shared port fails, VMs freeze."
#define CABLES_UNKNOWN_ADVICE                                                  \
    "Check that they use different adapters, for example with ovs-vsctl show."

#endif
