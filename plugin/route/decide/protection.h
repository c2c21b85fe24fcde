/* SPDX-License-Identifier: BSD-3-Clause */
/* Decides whether a write-protected local device counts as a route.
 *
 * Linux keeps a device read-only until a rescan, however short the array's
 * protection was.  A failback to it would fail the writes of VMs that work through
 * a peer.  A protection that begins on the local route is obeyed, as with plain
 * multipath: the administrator may have set it for this host. */
#ifndef DETOUR_PLUGIN_PROTECTION_H
#define DETOUR_PLUGIN_PROTECTION_H

#include <stdint.h>

#include "common/link/view.h"

struct protection {
    bool
        found_protected; /* the protection began while VMs wrote through a peer */
    uint64_t peer_ms;    /* when a peer last could write; at first, the start */
    bool avoids_local;   /* the result */
};

struct protection_sample {
    enum view_access local;
    bool writes_at_peer; /* the last or next route is one, and VMs may write */
    bool a_peer_can_write;
    bool all_peers_protected;
};

/* protection_step - update p.  Without a peer that can write, the local device is
 * avoided for WAIT_BUDGET_MS more, so that a proxy can restart. */
void protection_step(struct protection *p, const struct protection_sample *s,
                     uint64_t now_ms);

#endif
