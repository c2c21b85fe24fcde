/* SPDX-License-Identifier: BSD-3-Clause */
/* Connections to peers that stand by: who, how many, and what they say.
 *
 * Threads: the router tends, opens and closes; loops run commands on a
 * session; the status socket reports.  lock guards the table of links, not
 * what the links do, and is never held while one is destroyed.
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/log.h"
#include "lun/paths/report.h"
#include "common/rules.h"
#include "common/scoped.h"
#include "lun/keys/boot_mark.h"
#include "lun/keys/pending.h"
#include "plugin/route/peers/peers_impl.h"

/* While too few peers are ready, so much later one more of them is asked: not
 * all at once, since many hosts that are slow together would be kept so by the
 * handshakes of each with all others. */
#define WIDEN_MS 2000

/* ---- the table --------------------------------------------------------- */

static bool
is_listed(const struct peers *p, const struct config_host *h)
{
    for (size_t i = 0; i < p->npeers; i++)
        if (p->peers[i].host == h)
            return true;
    return false;
}

static size_t
reversed(size_t n, unsigned bits)
{
    size_t r = 0;

    for (; bits > 0; bits--, n >>= 1)
        r = r << 1 | (n & 1);
    return r;
}

static void
list_peer(struct peers *p, const struct config *cfg, size_t distance)
{
    size_t self = (size_t)(cfg->self - cfg->hosts);
    const struct config_host *h = &cfg->hosts[(self + distance) % cfg->nhosts];

    if (h != cfg->self && config_lun_has(p->lun, h) && !is_listed(p, h) &&
        p->npeers < ROUTE_PEERS_MAX)
        p->peers[p->npeers++].host = h;
}

/* Peers by their distance behind ourselves in the configuration, in this order:
 * a half of the hosts, a quarter, three quarters, an eighth, ...  Hosts that
 * stand together, and lose the SAN together, do not stand by for one another,
 * and lean on different ones; and each host is the nth of exactly one other.
 * The fourth distance is odd, in case the hosts alternate between two rooms. */
static void
list_peers(struct peers *p, const struct config *cfg)
{
    unsigned bits = 0;

    while ((size_t)1 << bits < cfg->nhosts)
        bits++;
    for (size_t i = 1; i < (size_t)1 << bits; i++) {
        size_t distance = reversed(i, bits) * cfg->nhosts >> bits;

        if (i == 4)
            list_peer(p, cfg, distance | 1);
        list_peer(p, cfg, distance);
    }
}

struct peers *
peers_create(const struct config *cfg, const struct config_lun *lun,
             const char *client, const char *tls_dir,
             void (*changed)(void *opaque), void *opaque)
{
    struct peers *p = calloc(1, sizeof *p);
    struct export_name name = {.pad = EXPORT_PAD, .need = EXPORT_NEED_NOTHING};

    if (!p)
        return NULL;
    p->config = cfg;
    p->lun = lun;
    p->cluster = cfg->cluster_number;
    p->self = cfg->self->number;
    p->tls_dir = tls_dir;
    p->changed = changed;
    p->opaque = opaque;
    pthread_mutex_init(&p->lock, NULL);
    snprintf(p->client, sizeof p->client, "%s", client);
    snprintf(name.lun, sizeof name.lun, "%s", lun->name);
    snprintf(name.client, sizeof name.client, "%s", client);
    name.rebooted = boot_mark_any_old(cfg->statedir, lun->name);
    if (export_name_format(&name, p->info_name) < 0) {
        peers_destroy(p);
        errno = ENAMETOOLONG;
        return NULL;
    }
    name.need = EXPORT_NEED_EVIDENCE; /* of the same length */
    export_name_format(&name, p->refresh_name);
    name.need = EXPORT_NEED_TEST;
    export_name_format(&name, p->test_name);
    list_peers(p, cfg);
    for (size_t i = 0; lun->fence == CONFIG_FENCE_PR && i < p->npeers; i++)
        p->peers[i].numbers = (struct export_numbers){
            p->cluster, p->peers[i].host->number, p->self};
    return p;
}

void
peers_see_off(struct peers *p, struct link *k)
{
    struct link **more;

    if (!k)
        return;
    link_end(k);
    more = realloc(p->leaving, (p->nleaving + 1) * sizeof *more);
    if (!more) {
        link_destroy(k);
        return;
    }
    p->leaving = more;
    p->leaving[p->nleaving++] = k;
}

static void
forget_those_that_left(struct peers *p)
{
    size_t left = 0;

    for (size_t i = 0; i < p->nleaving; i++)
        if (!link_try_destroy(p->leaving[i]))
            p->leaving[left++] = p->leaving[i];
    p->nleaving = left;
}

static void
drop_links(struct peers *p, struct peer *peer)
{
    struct link *old[LINKS_MAX];

    pthread_mutex_lock(&p->lock);
    for (size_t i = 0; i < LINKS_MAX; i++) {
        old[i] = peer->asked >> i & 1 ? NULL : peer->links[i];
        if (old[i])
            peer->links[i] = NULL;
    }
    pthread_mutex_unlock(&p->lock);
    for (size_t i = 0; i < LINKS_MAX; i++)
        peers_see_off(p, old[i]);
}

void
peers_destroy(struct peers *p)
{
    if (!p)
        return;
    for (size_t i = 0; i < p->npeers; i++)
        drop_links(p, &p->peers[i]);
    for (size_t i = 0; i < p->nleaving; i++)
        link_destroy(p->leaving[i]);
    free(p->leaving);
    pthread_mutex_destroy(&p->lock);
    free(p);
}

size_t
peers_count(const struct peers *p)
{
    return p->npeers;
}

const struct config_host *
peers_host(const struct peers *p, int peer)
{
    return p->peers[peer].host;
}

int
peers_find(const struct peers *p, const char *host)
{
    for (size_t i = 0; i < p->npeers; i++) {
        if (strcmp(p->peers[i].host->name, host) == 0)
            return (int)i;
    }
    return ROUTE_SELF;
}

/* ---- what a peer says -------------------------------------------------- */

/* A fence names a host by the number that we have for it, so every peer that
 * carries our writes must register under that number.  Third hosts are not
 * compared: they can be added and removed one file at a time. */
static bool
is_misnumbered(const struct peer *peer, const struct export_info *info)
{
    struct export_numbers its = info->numbers, ours = peer->numbers;

    return its.proxy && ours.proxy && rule_kept(RULE_NUMBERS) &&
           (its.cluster != ours.cluster || its.proxy != ours.proxy ||
            (its.client && its.client != ours.client));
}

static void
warn_misnumbered(const struct peers *p, struct peer *peer,
                 const struct export_info *info)
{
    struct export_numbers its = info->numbers;
    bool known = peer->misnumbered[0];
    char self[40] = "";

    peer->misnumbered[0] = '\0';
    if (!is_misnumbered(peer, info))
        return;
    if (its.client)
        snprintf(self, sizeof self, ", this host %u (here %u)",
                 (unsigned)its.client, p->self);
    snprintf(peer->misnumbered, sizeof peer->misnumbered,
             "its detour.conf has other numbers: cluster %u (here %u), host "
             "%.64s %u (here %u)%s",
             (unsigned)its.cluster, p->cluster, peer->host->name,
             (unsigned)its.proxy, peer->host->number, self);
    if (!known)
        log_error("lun %s: peer %s is not used: %s; give both hosts the same "
                  "numbers",
                  p->lun->name, peer->host->name, peer->misnumbered);
}

const char *
peers_link_problem(const struct peer *peer, const struct link_status *st,
                   const struct peers_lun *want, struct export_info *info,
                   uint64_t now_ms)
{
    memset(info, 0, sizeof *info);
    if (st->state != LINK_PARKED)
        return st->error[0] ? st->error : "connecting";
    if (st->info_ms == 0)
        return st->error[0] ? st->error : "not contacted yet";
    if (!st->would_serve)
        return st->refusal[0] ? export_refusal_parse(st->refusal).text
                              : "refuses";
    if (st->info_sent_ms && now_ms > st->info_sent_ms + FRESH_MS)
        return "does not answer";
    if (export_info_parse(st->description, info) < 0)
        return "is not a detour proxy";
    if (export_info_is_outdated(info))
        return EXPORT_OUTDATED_TEXT;
    if (is_misnumbered(peer, info))
        return peer->misnumbered;
    if (want->id[0] == '\0')
        return "the local LUN is not identified yet";
    if (strcmp(info->id, want->id) != 0)
        return "serves another LUN under this name";
    /* a larger one has grown and we could not see it yet */
    if (st->size < want->size)
        return "its LUN is smaller than the local one: if the LUN has grown, "
               "rescan it on the peer";
    if (want->block_size != 0 && st->block_min > want->block_size)
        return "its block size is larger than the one reported to VMs";
    if ((st->flags & NBD_FLAG_READ_ONLY) && !want->readonly)
        return "serves the LUN read-only";
    if (want->cache == VIEW_CACHE_VOLATILE &&
        info->view.flush == VIEW_FLUSH_NEVER)
        return "its kernel discards flushes, but the LUN has a write cache";
    return proof_problem(&peer->proof);
}

static void
warn_mismatch(struct peers *p, struct peer *peer,
              const struct export_info *info, const struct link_status *st,
              const struct peers_lun *want)
{
    bool other = info->id[0] && want->id[0] && strcmp(info->id, want->id) != 0;
    bool smaller = st->would_serve && st->size < want->size;

    if (other && !peer->mismatched)
        log_error("lun %s: peer %s serves %s under this name, but the local "
                  "LUN is %s: the peer is not used; correct its device setting",
                  p->lun->name, peer->host->name, info->id, want->id);
    else if (smaller && !peer->mismatched)
        log_warning("lun %s: peer %s reports %llu bytes, this host %llu: the "
                    "peer is not used until it detects the new size",
                    p->lun->name, peer->host->name,
                    (unsigned long long)st->size,
                    (unsigned long long)want->size);
    peer->mismatched = other || smaller;
    peer->foreign = other;
}

/* Is peer ready?  problem: of its last link that is not. */
static bool
look_locked(struct peers *p, struct peer *peer, const struct peers_lun *want,
            struct export_info *info, char *problem, size_t len)
{
    uint64_t now = clock_ms();
    struct link_status st;
    bool ready = false;

    peers_prove_locked(p, peer, want);
    snprintf(problem, len, "not connected");
    for (size_t i = 0; i < LINKS_MAX; i++) {
        struct export_info said;
        const char *why;

        if (!peer->links[i])
            continue;
        link_get_status(peer->links[i], &st);
        why = peers_link_problem(peer, &st, want, &said, now);
        if (!why && (peer->asked >> i & 1)) /* peers_ask would skip it */
            why = "is answering another request";
        if (st.state == LINK_PARKED && st.would_serve)
            warn_mismatch(p, peer, &said, &st, want);
        if (said.id[0])
            warn_misnumbered(p, peer, &said);
        if (why && !ready)
            snprintf(problem, len, "%s", why);
        if (!why) {
            *info = said;
            ready = true;
        }
    }
    if (ready)
        problem[0] = '\0';
    return ready;
}

static void
take_evidence(struct peer *peer, const struct export_info *info,
              uint64_t asked_ms)
{
    for (size_t i = 0; i < EVIDENCE_KINDS; i++)
        if (info->age_ms[i] && info->age_ms[i] < asked_ms)
            peer->evidence_ms[i] =
                MAX(peer->evidence_ms[i], asked_ms - info->age_ms[i]);
}

/* What its connections show, whether it is ready or not. */
static void
listen_locked(struct peer *peer, struct route_peer *out)
{
    uint64_t now = clock_ms(), newest = 0;

    for (size_t i = 0; i < LINKS_MAX; i++) {
        struct link_status st;
        struct export_info info;
        enum export_cause kind;
        uint64_t asked_ms;

        if (!peer->links[i])
            continue;
        link_get_status(peer->links[i], &st);
        out->silent |=
            st.silent || (st.info_sent_ms && now > st.info_sent_ms + FRESH_MS);
        if (st.state != LINK_PARKED || st.info_ms == 0)
            continue;
        kind = st.would_serve ? EXPORT_REFUSES
                              : export_refusal_parse(st.refusal).cause;
        out->recovering |= kind == EXPORT_RECOVERING;
        if (st.info_ms > newest) {
            newest = st.info_ms;
            out->stalled = kind == EXPORT_STALLED;
            out->no_paths = kind == EXPORT_NO_PATHS;
        }
        /* What it reports may be as old as the question. */
        asked_ms = st.info_ms - st.rtt_us / 1000;
        if (st.would_serve && asked_ms > out->heard_ms &&
            export_info_parse(st.description, &info) == 0) {
            out->heard_ms = asked_ms;
            out->lag_ms = info.lag_ms;
            out->readonly = st.flags & NBD_FLAG_READ_ONLY;
            out->fenced_us = info.fenced;
            out->tests = info.tests;
            take_evidence(peer, &info, asked_ms);
        }
    }
    memcpy(out->evidence_ms, peer->evidence_ms, sizeof out->evidence_ms);
    /* Another connection may not know it yet. */
    out->ready &= !out->stalled && !out->no_paths;
}

void
peers_refresh(struct peers *p, unsigned every_ms, uint64_t to_test)
{
    uint64_t now = clock_ms();

    if (now < p->refreshed_ms + every_ms)
        return;
    p->refreshed_ms = now;
    for (size_t i = 0; i < p->npeers; i++)
        for (size_t j = 0; j < LINKS_MAX; j++)
            if (p->peers[i].links[j])
                link_refresh(p->peers[i].links[j],
                             to_test >> i & 1 ? p->test_name : p->refresh_name);
}

void
peers_view(struct peers *p, const struct peers_lun *want,
           struct route_peer *out)
{
    char problem[256];

    SCOPED_LOCK(&p->lock);
    for (size_t i = 0; i < p->npeers; i++) {
        struct export_info info = {0};
        bool ready =
            look_locked(p, &p->peers[i], want, &info, problem, sizeof problem);

        out[i] = (struct route_peer){.ready = ready,
                                     .slow = info.slow || info.view.oversized};
        listen_locked(&p->peers[i], &out[i]);
        out[i].reservation = !out[i].ready      ? ROUTE_RESERVATION_UNKNOWN
                             : !info.tells_keys ? ROUTE_RESERVATION_NO_KEYS
                             : info.unreserved  ? ROUTE_RESERVATION_LACKING
                                                : ROUTE_RESERVATION_MADE;
    }
}

bool
peers_learn(struct peers *p, const struct peers_lun *want, uint64_t *size,
            uint32_t *block_size)
{
    struct link_status st;
    struct export_info info;

    SCOPED_LOCK(&p->lock);
    for (size_t i = 0; i < p->npeers; i++) {
        for (size_t j = 0; j < LINKS_MAX; j++) {
            const struct peer *peer = &p->peers[i];

            if (!peer->links[j])
                continue;
            link_get_status(peer->links[j], &st);
            if (peers_link_problem(peer, &st, want, &info, clock_ms()))
                continue;
            *size = st.size;
            *block_size = st.block_min;
            return true;
        }
    }
    return false;
}

/* ---- standby ----------------------------------------------------------- */

static size_t
links_wanted(const struct peers *p, const struct peer *peer)
{
    size_t n = p->lun->connections;

    if (n < peer->host->naddresses)
        n = peer->host->naddresses; /* every network stands by */
    return n < LINKS_MAX ? n : LINKS_MAX;
}

/* Of all plugins of this host.  Without fences, no start waits for it. */
static uint64_t
oldest_write_ms(void *opaque)
{
    const struct peers *p = opaque;
    char client[PENDING_NAME_MAX];

    if (p->lun->fence != CONFIG_FENCE_PR ||
        p->lun->reserve == CONFIG_RESERVE_NEVER || !rule_kept(RULE_OLDER_WRITE))
        return 0;
    return pending_oldest(p->config, p->lun->name, client);
}

static struct link *
make_link(struct peers *p, struct peer *peer, size_t i)
{
    const struct config_timers *t = &p->lun->timers;
    struct link_options opt = {
        .peer = peer->host->name,
        .address = peer->host->addresses[i % peer->host->naddresses],
        .port = peer->host->port,
        .tls_dir = p->tls_dir,
        .info_name = p->info_name,
        .link_timeout_ms = t->link_timeout,
        .open_timeout_ms = t->open_timeout,
        .standby_interval_ms = t->standby_interval,
        .changed = p->changed,
        .opaque = p->opaque,
        .oldest_write_ms = oldest_write_ms,
        .writer = p,
        .failures = &peer->failures,
    };

    /* The serving peer's standby connections tell, when the serving ones
     * fall silent, whether it is the peer or only one network. */
    if (peer->serves > 0 && opt.standby_interval_ms > t->link_timeout / 4)
        opt.standby_interval_ms = t->link_timeout / 4;
    return link_create(&opt);
}

static void
fill(struct peers *p, struct peer *peer)
{
    for (size_t i = 0; i < links_wanted(p, peer); i++) {
        struct link_status st;
        struct link *k;

        if (peer->links[i]) {
            link_get_status(peer->links[i], &st);
            if (st.state != LINK_DEAD || (peer->asked >> i & 1))
                continue;
        }
        k = make_link(p, peer, i);
        link_destroy(EXCHANGED(&p->lock, peer->links[i], k));
    }
}

static bool
is_linked(const struct peer *peer)
{
    for (size_t i = 0; i < LINKS_MAX; i++)
        if (peer->links[i])
            return true;
    return false;
}

/* How many more peers may be connected to now. */
static size_t
more_peers(const struct peers *p)
{
    size_t linked = 0, most = 2 * (size_t)p->lun->standby_peers;

    for (size_t i = 0; i < p->npeers; i++)
        linked += is_linked(&p->peers[i]);
    if (p->short_since_ms)
        most += (clock_ms() - p->short_since_ms) / WIDEN_MS;
    return most > linked ? most - linked : 0;
}

/* Links are kept to the first peers until enough of them are ready; those
 * behind are let go, unless they serve us or must be kept. */
void
peers_tend(struct peers *p, const struct peers_lun *want, uint64_t keep)
{
    size_t ready = 0, more = more_peers(p);
    bool faulty = p->refreshed_ms && clock_ms() < p->refreshed_ms + FRESH_MS;

    forget_those_that_left(p);
    for (size_t i = 0; i < p->npeers; i++) {
        struct peer *peer = &p->peers[i];
        bool must = peer->serves > 0 || (keep >> i & 1);
        struct export_info info;
        char problem[256];

        if (!must && ready >= p->lun->standby_peers) {
            drop_links(p, peer);
            continue;
        }
        if (!must && !is_linked(peer)) {
            if (more == 0)
                continue;
            more--;
        }
        fill(p, peer);
        for (size_t j = 0; j < LINKS_MAX; j++)
            if (peer->links[j])
                link_set_calm(peer->links[j], want->calm);
        if (want->barred >> i & 1)
            continue;
        SCOPED_LOCK(&p->lock);
        /* During a fault, a peer whose probe hangs probably shares it. */
        ready += look_locked(p, peer, want, &info, problem, sizeof problem) &&
                 (!faulty || info.lag_ms < p->lun->timers.probe_interval);
    }
    if (ready >= p->lun->standby_peers)
        p->short_since_ms = 0;
    else if (!p->short_since_ms)
        p->short_since_ms = clock_ms();
}

/* ---- status ------------------------------------------------------------ */

/* Who refused is asked again sooner, as long as VMs wait. */
#define REFUSAL_MS 3000

static json_t *
report_failures(struct link_failures *f)
{
    json_t *o = json_object();

    for (unsigned i = 0; i < LINK_FAILURES; i++)
        json_object_set_new(o, link_failure_name((enum link_failure)i),
                            json_integer((json_int_t)atomic_load(&f->of[i])));
    return o;
}

/* returns: NULL unless the peer has described the same LUN on this link */
static json_t *
report_peer_view(const struct link_status *st, const struct peers_lun *want)
{
    struct export_info info;

    if (st->state != LINK_PARKED || !st->would_serve ||
        export_info_parse(st->description, &info) < 0 ||
        strcmp(info.id, want->id) != 0)
        return NULL;
    return report_view(&info.view, st->size);
}

/* Why the peer is not ready, if this link shows that; otherwise unknown. */
static const char *
link_cause(const struct peer *peer, const struct link_status *st,
           const char *unknown)
{
    struct export_info info;

    if (!st->would_serve && st->refusal[0])
        return export_cause_name(export_refusal_parse(st->refusal).cause);
    if (st->state != LINK_PARKED || !st->would_serve ||
        export_info_parse(st->description, &info) < 0)
        return unknown;
    if (export_info_is_outdated(&info))
        return export_cause_name(EXPORT_OUTDATED);
    return is_misnumbered(peer, &info) ? "numbers" : unknown;
}

static json_t *
report_peer(struct peers *p, struct peer *peer, const struct peers_lun *want)
{
    struct export_info info = {0};
    struct link_status st;
    char problem[256];
    bool ready = look_locked(p, peer, want, &info, problem, sizeof problem);
    const char *cause = "other";
    json_t *links = json_array();
    json_t *view = NULL;

    /* its connection may be as good as before it was asked */
    if (ready && peer->refusal[0] &&
        clock_ms() - peer->refused_ms < REFUSAL_MS) {
        ready = false;
        strcpy(problem, peer->refusal);
    }

    for (size_t i = 0; i < LINKS_MAX; i++) {
        static const char *const names[] = {
            [LINK_CONNECTING] = "connecting",
            [LINK_PARKED] = "parked",
            [LINK_GOING] = "going",
            [LINK_LIVE] = "live",
            [LINK_DEAD] = "dead",
        };

        if (!peer->links[i])
            continue;
        link_get_status(peer->links[i], &st);
        if (!view)
            view = report_peer_view(&st, want);
        cause = link_cause(peer, &st, cause);
        json_array_append_new(
            links, json_pack("{ss ss ss sI so*}", "address",
                             peer->host->addresses[i % peer->host->naddresses],
                             "state", names[st.state], "error", st.error,
                             "rtt_us", (json_int_t)st.rtt_us, "down_s",
                             st.state == LINK_CONNECTING
                                 ? report_age(st.since_ms, clock_ms())
                                 : NULL));
    }
    return json_pack(
        "{ss ss ss ss ss sb sb sI so so so* so*}", "host", peer->host->name,
        "state", ready ? "ready" : "not ready", "reason", problem, "cause",
        ready ? "" : cause, "same_lun",
        peer->foreign ? "other identity" : proof_name(peer->proof.state),
        "serving", peer->serves > 0, "slow", info.slow, "load",
        (json_int_t)info.load, "failed", report_failures(&peer->failures),
        "links", links, "view", view, "lag_ms",
        info.lag_ms ? json_integer((json_int_t)info.lag_ms) : NULL);
}

json_t *
peers_report(struct peers *p, const struct peers_lun *want)
{
    json_t *a = json_array();

    SCOPED_LOCK(&p->lock);
    for (size_t i = 0; i < p->npeers; i++)
        json_array_append_new(a, report_peer(p, &p->peers[i], want));
    return a;
}
