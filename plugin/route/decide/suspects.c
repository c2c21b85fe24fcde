/* SPDX-License-Identifier: BSD-3-Clause */
/* Who may hold stale writes, and what that forbids. */
#include "plugin/route/decide/suspects.h"

#include <errno.h>
#include <string.h>

#include "common/rules.h"

void
suspects_init(struct suspects *s, bool has_keys)
{
    *s = (struct suspects){.has_keys = has_keys, .fences = has_keys};
}

const struct suspect *
suspects_find(const struct suspects *s, const char *name)
{
    for (size_t i = 0; i < s->n; i++)
        if (strcmp(s->list[i].name, name) == 0)
            return &s->list[i];
    return NULL;
}

static struct suspect *
add(struct suspects *s, const struct suspect *who)
{
    const struct suspect *known = suspects_find(s, who->name);

    if (known)
        return &s->list[known - s->list];
    s->list[s->n] = *who;
    return &s->list[s->n++];
}

static void
drop(struct suspects *s, size_t i)
{
    s->n--;
    memmove(&s->list[i], &s->list[i + 1], (s->n - i) * sizeof *s->list);
}

void
suspects_inherit(struct suspects *s, const struct suspect *who, bool keyless)
{
    struct suspect *added = add(s, who);

    added->inherited = true;
    added->unfenced |= who->unfenced;
    s->keyless_inherited = keyless;
}

void
suspects_left(struct suspects *s, const struct suspect *carrier,
              struct unfinished unfinished)
{
    bool local = carrier->peer == ROUTE_SELF;

    if (unfinished.writes > 0 &&
        rule_kept(local ? RULE_SUSPECT_SELF : RULE_SUSPECT_PEER)) {
        struct suspect *who = add(s, carrier);

        who->unlisted |= unfinished.listed < unfinished.writes;
    }
}

bool
suspects_is_deferred(const struct suspect *who)
{
    return who && who->unfenced && !who->inherited && !who->unlisted;
}

bool
suspects_defers_self(const struct suspects *s)
{
    for (size_t i = 0; i < s->n; i++)
        if (s->list[i].peer == ROUTE_SELF)
            return suspects_is_deferred(&s->list[i]);
    return false;
}

bool
suspects_fence_failed(struct suspects *s, int to)
{
    bool fewer = false;

    for (size_t i = 0; i < s->n; i++)
        if (s->list[i].peer != to && !s->list[i].unfenced) {
            s->list[i].unfenced = true;
            fewer |= suspects_is_deferred(&s->list[i]);
        }
    return fewer;
}

void
suspects_doubt_local(struct suspects *s, bool in_doubt)
{
    s->local_in_doubt = in_doubt;
}

/* The carrier has waited for its own writes, or has fenced its old key.  A
 * fence has ended all others. */
void
suspects_arrived(struct suspects *s, int carrier, unsigned local_orphans)
{
    for (size_t i = s->n; i-- > 0;) {
        int peer = s->list[i].peer;

        if (suspects_is_deferred(&s->list[i]))
            continue;
        if (s->fences || peer == carrier ||
            (peer == ROUTE_SELF && local_orphans == 0 && !s->local_in_doubt))
            drop(s, i);
    }
}

void
suspects_ended(struct suspects *s, const char *name, unsigned newer)
{
    const struct suspect *who = suspects_find(s, name);

    if (who && newer > 0)
        s->list[who - s->list].inherited = false;
    else if (who)
        drop(s, (size_t)(who - s->list));
}

uint64_t
suspects_peers(const struct suspects *s)
{
    uint64_t peers = 0;

    for (size_t i = 0; i < s->n; i++)
        peers |= route_bit(s->list[i].peer);
    return peers;
}

/* May a write without a key be in flight at a suspect or one of peers? */
static bool
is_keyless(const struct suspects *s, uint64_t peers)
{
    for (size_t i = 0; i < s->n; i++)
        if (s->list[i].inherited && s->keyless_inherited)
            return true;
    return !s->has_keys || (s->keyless_peers & (peers | suspects_peers(s)));
}

bool
suspects_always_fenced(const struct suspects *s)
{
    return s->fences && s->reserved;
}

void
suspects_choose(struct suspects *s, enum lun_reservation local,
                const struct route_peer *peers, size_t npeers, uint64_t carrier)
{
    uint64_t in_use = carrier | suspects_peers(s);
    bool lacking = local == LUN_RESERVATION_PENDING;

    if (!s->has_keys || suspects_always_fenced(s))
        return;
    s->reserved |= local == LUN_RESERVATION_MADE;
    for (int i = 0; i < (int)npeers; i++) {
        enum route_reservation said = peers[i].reservation;

        s->reserved |= said == ROUTE_RESERVATION_MADE;
        lacking |= said == ROUTE_RESERVATION_LACKING;
        if (said == ROUTE_RESERVATION_NO_KEYS)
            s->keyless_peers |= route_bit(i);
        else if (said != ROUTE_RESERVATION_UNKNOWN)
            s->keyless_peers &= in_use | ~route_bit(i);
    }
    s->fences = local != LUN_RESERVATION_DISABLED &&
                (s->reserved || !lacking) && !is_keyless(s, carrier);
    s->reserved &= local != LUN_RESERVATION_DISABLED;
    if (suspects_always_fenced(s))
        s->keyless_peers = 0;
}

bool
suspects_is_unreachable(const struct suspects *s, const struct suspect *who)
{
    return who->peer == SUSPECT_STRAY && !(s->fences && who->host);
}

/* With fences, a route ends the writes of every suspect but its own carrier,
 * which can only wait for those that it still knows of.
 *
 * Without fences the gate waits for writes of known ranges.  A predecessor's
 * are waited for here: until the local paths return them, or by opening at the
 * peer that may hold them.  Local paths that still hold a write may hang. */
static bool
forbids(const struct suspects *s, const struct suspect *who, int to,
        unsigned local_orphans)
{
    if (suspects_is_unreachable(s, who))
        return true;
    if (s->fences)
        return who->peer == to && who->unfenced && !suspects_is_deferred(who);
    if (who->peer == ROUTE_SELF && to == ROUTE_SELF)
        return local_orphans > 0;
    if (who->peer == ROUTE_SELF)
        return who->inherited && (local_orphans > 0 || s->local_in_doubt);
    return who->inherited && who->peer != to;
}

const struct suspect *
suspects_obstacle(const struct suspects *s, int to, unsigned local_orphans)
{
    for (size_t i = 0; i < s->n; i++)
        if (forbids(s, &s->list[i], to, local_orphans))
            return &s->list[i];
    return NULL;
}

uint64_t
suspects_barred(const struct suspects *s)
{
    uint64_t peers = 0;

    for (const struct suspect *who = s->list; who < s->list + s->n; who++)
        if (forbids(s, who, who->peer, 0))
            peers |= route_bit(who->peer);
    return peers;
}

/* Only after a restart can both this host and a peer be barred.  No route may
 * then be left whose opening would fence either of them.  Once this host is
 * fenced, the local route fences the peers. */
bool
suspects_needs_retry(const struct suspects *s, const struct suspect *who)
{
    if (!who || !who->unfenced)
        return false;
    if (!who->inherited)
        return suspects_is_deferred(who);
    return s->fences && who->peer == ROUTE_SELF && suspects_barred(s) != 0;
}

size_t
suspects_to_fence(const struct suspects *s, int to,
                  const struct config_host **hosts)
{
    const struct config_host *self = NULL;
    size_t n = 0;

    if (!s->fences || (to == ROUTE_SELF && !rule_kept(RULE_HOME_FENCE)))
        return 0;
    for (size_t i = 0; i < s->n; i++) {
        const struct suspect *who = &s->list[i];

        if (who->peer == to || suspects_is_deferred(who))
            continue;
        if (who->peer == ROUTE_SELF && who->unfenced)
            self = who->host;
        else
            hosts[n++] = who->host;
    }
    /* The first failure ends a try.  This host comes last in the later tries, so
     * that it does not lose its key in each one. */
    if (self)
        hosts[n++] = self;
    return n;
}

static bool
record(struct state *state, const struct suspect *who)
{
    state->local |= who->peer == ROUTE_SELF;
    if (who->peer == ROUTE_SELF)
        return true;
    for (size_t i = 0; i < state->npeers; i++)
        if (strcmp(state->peers[i], who->name) == 0)
            return true;
    if (state->npeers == STATE_HOSTS_MAX)
        return false;
    memcpy(state->peers[state->npeers++], who->name, STATE_NAME_MAX);
    return true;
}

int
suspects_record(const struct suspects *s, const struct suspect *used, size_t n,
                struct state *state)
{
    uint64_t peers = 0;
    bool fits = true;

    state->local = false;
    state->npeers = 0;
    state->unfenced = 0;
    for (size_t i = 0; i < s->n; i++)
        fits &= record(state, &s->list[i]);
    for (size_t i = 0; i < n; i++) {
        fits &= record(state, &used[i]);
        peers |= route_bit(used[i].peer);
    }
    state->keyless = is_keyless(s, peers);
    return fits ? 0 : -E2BIG;
}
