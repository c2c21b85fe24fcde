/* SPDX-License-Identifier: BSD-3-Clause */
/* Whether detour shares a network with Corosync, under Proxmox VE or Pacemaker.
 */
#ifndef DETOUR_CTL_SYSTEM_COROSYNC_H
#define DETOUR_CTL_SYSTEM_COROSYNC_H

#include "common/config/config.h"

/* A format for the address. */
#define COROSYNC_RISK                                                          \
    "%s is also on Corosync's first link. Redirected I/O can delay Corosync "  \
    "until HA resets nodes."
#define COROSYNC_ADVICE                                                        \
    "Give the hosts addresses in another network in detour.conf."

/* corosync_shared_address - an address of a host in c that is a node's
 * ring0_addr in corosync.conf below root, or NULL.  Names are resolved.
 *
 * owns:    the result lives as long as c
 */
const char *corosync_shared_address(const char *root, const struct config *c);

#endif
