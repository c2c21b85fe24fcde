/* SPDX-License-Identifier: BSD-3-Clause */
/* The hosts that may hold this client's stale writes.  No I/O, clock or thread.
 *
 * A host becomes a suspect in two ways only: a route through it is left with
 * unfinished writes, or the predecessor's state file names it.  It stays one
 * until it is fenced, or until those writes are known to have ended.
 *
 * A fence needs the LUN's reservation, and the first one may come late
 * (lun/keys/reserve_rule.h).  It also needs the suspect's key: PREEMPT AND
 * ABORT does not reach what a process with fence = drain has sent over
 * iscsi://.  So with fence = pr:
 *
 *   known of the reservation   keyless writes   suspects are
 *   -------------------------  ---------------  ----------------------------
 *   nothing                    no               fenced; the fencer refuses
 *                                               if there is no reservation
 *   there is none              any              waited for
 *   any                        perhaps          waited for
 *   there is one               no               fenced, from now on for good
 *
 * With fence = pr, a local write that Linux has failed is waited for until this host
 * has registered again, which ends it on the array.
 *
 * Until the last row is reached the gate records the range of every unfinished
 * write, so the rule may change in either direction between two moves.
 * tests/model/first.pml is the model.
 *
 * On NVMe a fence can fail for good, until its victim has a new key.  Such a
 * suspect is unfenced.  If the gate knows the ranges of its writes, routes open
 * without that fence and overlapping writes wait.  This host's own writes are
 * over when its LUN says so (lun/block/io/hold.h). */
#ifndef DETOUR_PLUGIN_SUSPECTS_H
#define DETOUR_PLUGIN_SUSPECTS_H

#include "common/config/config.h"
#include "lun/lun.h"
#include "plugin/route/decide/route.h"
#include "common/file/state.h"

/* In place of a peer's index: a host that is no longer a peer for this LUN. */
#define SUSPECT_STRAY (-2)
#define SUSPECTS_MAX  (1 + ROUTE_PEERS_MAX + STATE_HOSTS_MAX)

/* The writes, trims and zeroes of one route that may still take effect. */
struct unfinished {
    unsigned writes;
    unsigned listed; /* of these, how many the gate keeps until a fence */
};

struct suspect {
    char name[STATE_NAME_MAX];
    const struct config_host *host; /* NULL: not in the configuration */
    int peer;                       /* index, ROUTE_SELF or SUSPECT_STRAY */
    bool inherited; /* it may hold a predecessor's writes, of unknown ranges */
    bool unlisted;  /* the gate lacks the range of one of its writes */
    bool unfenced;  /* see above */
};

/* Others may read the fields; only suspects.c writes them. */
struct suspects {
    struct suspect list[SUSPECTS_MAX];
    size_t n;
    bool has_keys; /* fence = pr */
    bool fences;   /* suspects are fenced; otherwise they are waited for */
    bool reserved; /* this host or a peer has seen the reservation */
    uint64_t keyless_peers; /* bit i: peer i writes, or wrote, without a key */
    bool keyless_inherited; /* the predecessor's writes may have had no key */
    bool
        local_in_doubt; /* the array may hold a write that Linux has returned */
};

/* suspects_init - no suspects.  has_keys: fence = pr. */
void suspects_init(struct suspects *s, bool has_keys);

/* suspects_inherit - the predecessor's state file names who.
 *
 * keyless: state.keyless */
void suspects_inherit(struct suspects *s, const struct suspect *who,
                      bool keyless);

/* suspects_left - the route through carrier has been left. */
void suspects_left(struct suspects *s, const struct suspect *carrier,
                   struct unfinished unfinished);

/* suspects_arrived - a route through carrier (a peer or ROUTE_SELF) has opened,
 * after all hosts of suspects_to_fence were fenced.
 *
 * local_orphans: writes that the local paths have not returned */
void suspects_arrived(struct suspects *s, int carrier, unsigned local_orphans);

/* suspects_ended - the writes that the named host held when it was asked have
 * ended.  newer: how many it has been left with since. */
void suspects_ended(struct suspects *s, const char *name, unsigned newer);

/* suspects_fence_failed - the hosts of suspects_to_fence are unfenced.
 *
 * returns: whether a route through to now needs fewer fences */
bool suspects_fence_failed(struct suspects *s, int to);

/* suspects_doubt_local - set s->local_in_doubt. */
void suspects_doubt_local(struct suspects *s, bool in_doubt);

/* suspects_is_deferred - is who unfenced, while routes open without its fence?
 * who may be NULL. */
bool suspects_is_deferred(const struct suspect *who);

/* suspects_defers_self - does that hold for this host? */
bool suspects_defers_self(const struct suspects *s);

/* suspects_choose - set s->fences by the table above.
 *
 * peers:   npeers of them
 * carrier: route_bit of the peer that serves now, or 0
 */
void suspects_choose(struct suspects *s, enum lun_reservation local,
                     const struct route_peer *peers, size_t npeers,
                     uint64_t carrier);

/* suspects_always_fenced - has the last row of the table been reached? */
bool suspects_always_fenced(const struct suspects *s);

/* suspects_find - the suspect of this name, or NULL. */
const struct suspect *suspects_find(const struct suspects *s, const char *name);

/* suspects_peers - bit i: peer i is a suspect. */
uint64_t suspects_peers(const struct suspects *s);

/* suspects_obstacle - a suspect that forbids a route through to (a peer or
 * ROUTE_SELF), or NULL.  local_orphans: as for suspects_arrived. */
const struct suspect *suspects_obstacle(const struct suspects *s, int to,
                                        unsigned local_orphans);

/* suspects_barred - bit i: peer i must be fenced by another host before it serves. */
uint64_t suspects_barred(const struct suspects *s);

/* suspects_needs_retry - must the fence of who be repeated apart from the
 * opening of a route?  who may be NULL. */
bool suspects_needs_retry(const struct suspects *s, const struct suspect *who);

/* suspects_is_unreachable - can who be neither fenced nor asked?  Then no route
 * opens until an administrator confirms that it is dead. */
bool suspects_is_unreachable(const struct suspects *s,
                             const struct suspect *who);

/* suspects_to_fence - the hosts that must be fenced before a route through to
 * opens, which suspects_obstacle must allow.
 *
 * shapes:  hosts has room for SUSPECTS_MAX
 * returns: how many */
size_t suspects_to_fence(const struct suspects *s, int to,
                         const struct config_host **hosts);

/* suspects_record - set local, peers and keyless of *state, for a successor.
 *
 * used:    the n hosts that carry the I/O or are about to
 * errors:  -E2BIG more hosts than the file holds */
int suspects_record(const struct suspects *s, const struct suspect *used,
                    size_t n, struct state *state);

#endif
