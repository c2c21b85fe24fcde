/* SPDX-License-Identifier: BSD-3-Clause */
/* With fence = pr: are suspects fenced, or waited for as with fence = drain?
 *
 * A fence needs the LUN's reservation, and the first one may come late
 * (lun/keys/reserve_rule.h).  It also needs the suspect's key: PREEMPT AND
 * ABORT does not reach what a process with fence = drain has sent over
 * iscsi://.
 *
 *   known of the reservation   keyless writes   suspects are
 *   -------------------------  ---------------  ----------------------------
 *   nothing                    no               fenced; the fencer refuses
 *                                               if there is no reservation
 *   there is none              any              waited for
 *   any                        perhaps          waited for
 *   there is one               no               fenced, from now on for good
 *
 * Until the last row is reached the gate records the range of every abandoned
 * write, so the rule may change in either direction between two moves.
 * tests/model/first.pml is the model. */
#include "plugin/route/router_impl.h"

#include "common/log.h"

bool
router_is_keyless(const struct router *r, uint64_t peers)
{
    const struct route *t = &r->route;

    return r->opt.lun->fence == CONFIG_FENCE_DRAIN ||
           (r->keyless & (peers | t->suspect_peers)) != 0 ||
           (r->keyless_inherited &&
            (t->unknown_self || t->unknown_peers || r->nstrays > 0));
}

/* returns: does a peer say that there is no reservation? */
static bool
hear_peers(struct router *r, const struct route_view *view, uint64_t in_use)
{
    bool lacking = false;

    for (int i = 0; i < (int)r->route_opt.npeers; i++) {
        enum route_reservation said = view->peers[i].reservation;

        r->reserved |= said == ROUTE_RESERVATION_MADE;
        lacking |= said == ROUTE_RESERVATION_LACKING;
        if (said == ROUTE_RESERVATION_NO_KEYS)
            r->keyless |= router_bit(i);
        else if (said != ROUTE_RESERVATION_UNKNOWN)
            r->keyless &= in_use | ~router_bit(i);
    }
    return lacking;
}

/* Only the opening of a route fences, and writes may wait for these suspects.
 */
static void
reopen(struct router *r)
{
    struct news n = {
        .ev = {.kind = r->session ? ROUTE_EV_PEER_LOST : ROUTE_EV_FENCED,
               .peer = ROUTE_SELF},
        .serial = gate_serial(&r->gate),
        .why = "the LUN is reserved now: fencing abandoned writes",
    };

    if (gate_hold_serial(&r->gate, n.serial))
        router_post(r, &n);
}

static void
set_rule(struct router *r, bool fences)
{
    if (fences == r->route_opt.reservations)
        return;
    r->route_opt.reservations = fences;
    log_debug("lun %s: hosts that may hold stale writes are %s",
              router_lun_name(r), fences ? "fenced" : "waited for");
    router_judge_strays(r);
    if (!fences)
        return;
    session_close(r->drain.asked);
    r->drain.asked = NULL;
    if (!r->route.left && router_has_suspects(r))
        reopen(r);
}

void
router_choose_fencing(struct router *r, const struct route_view *view)
{
    uint64_t carrier = r->route.left ? 0 : router_bit(r->route.served_by);
    struct lun_status st;
    bool lacking;
    bool fences;

    if (r->opt.lun->fence != CONFIG_FENCE_PR || !router_by_range(r))
        return;
    lun_get_status(r->lun, &st);
    lacking = hear_peers(r, view, carrier | r->route.suspect_peers) ||
              lun_lacks_reservation(&st);
    r->reserved = (r->reserved || st.reservation == LUN_RESERVATION_MADE) &&
                  st.reservation != LUN_RESERVATION_DISABLED;
    fences = (r->reserved || !lacking) && !router_is_keyless(r, carrier);
    set_rule(r, fences);
    if (fences && r->reserved) {
        r->keyless = 0;
        atomic_store(&r->always_fences, true);
    }
}

void
router_forget_fenced(struct router *r)
{
    uint64_t serial = gate_serial(&r->gate);

    if (!r->route_opt.reservations)
        return;
    for (int i = ROUTE_SELF; i < (int)r->route_opt.npeers; i++)
        gate_clear(&r->gate, i, serial);
}
