/* SPDX-License-Identifier: BSD-3-Clause */
/* Asks the other proxies what they have done that ends this host's old writes.
 *
 * On NVMe that is an abort of its key, which a host cannot send itself.  On SCSI it is a
 * LUN RESET, which serves every host whose old key was gone before it began. */
#ifndef DETOUR_COMMON_OWN_WRITES_H
#define DETOUR_COMMON_OWN_WRITES_H

#include <stdint.h>

#include "common/config/config.h"

/* Is kept between the calls of one wait.  Starts zeroed, but for the first fields. */
struct own_writes {
    char id[128]; /* the LUN's identity; peers with another one do not count */
    uint32_t epoch; /* of the key that is to be aborted; 0: a reset is wanted */
    bool orders;    /* a peer is to abort that key, unless one has */
    unsigned turn;  /* so many peers that could abort are passed over */

    bool aborting;    /* a peer is doing so, or has just been ordered to */
    uint32_t aborted; /* the last epoch whose abort a peer has seen complete */
    uint64_t
        reset_ms; /* clock_real_ms: a completed reset began after it; or 0 */
    /* The host that is about to abort or reset, so the next call asks no other; or 0. */
    unsigned follows;

    /* On a LUN that is not reserved, a host goes on writing without its key.  So an
     * abort counts only for losses before its peer was last seen idle.  Any process
     * of this host may have ordered it, and from any peer. */
    uint64_t ordered_ms; /* that time for aborted; 0: the LUN is reserved */
    struct idle_peer {
        uint64_t seen_ms;     /* clock_real_ms; 0: never, or reserved */
        int64_t aborted;      /* its last abort by then */
    } idle[CONFIG_HOSTS_MAX]; /* as config.hosts */
};

/* own_writes_ask - ask once.  An abort that it orders shows in a later call.  A silent
 * host delays it by half a second. */
void own_writes_ask(const struct config *c, const struct config_lun *l,
                    struct own_writes *w);

#endif
