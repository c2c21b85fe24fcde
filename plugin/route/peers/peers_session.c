/* SPDX-License-Identifier: BSD-3-Clause */
/* Sessions: connections that stood by and have GO now. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/scoped.h"
#include "plugin/route/peers/peers_impl.h"

/* What an NBD server takes that does not tell: proto.md, "Block size
 * constraints". */
#define MAX_IO_UNTOLD (32u << 20)

/* The loss of any connection pauses the whole session.  So a network must work for
 * this long before it is used again, and twice as long after each recent return. */
#define REGAIN_MS      10000
#define REGAIN_MOST_MS 640000

static void
name_export(const struct peers *p, const struct peers_request *rq,
            struct export_name *name)
{
    *name = (struct export_name){.generation = rq->generation,
                                 .conflicts = true,
                                 .waits = true,
                                 .release = EXPORT_RELEASE,
                                 .cache = rq->cache};
    snprintf(name->lun, sizeof name->lun, "%s", p->lun->name);
    snprintf(name->client, sizeof name->client,
             rq->aside && rq->nfence ? "%.100s.fence" : "%s", p->client);
    snprintf(name->id, sizeof name->id, "%s", rq->id);
    for (size_t i = 0; i < rq->nfence; i++)
        snprintf(name->fence[name->nfence++], EXPORT_WORD_MAX, "%u:%s",
                 rq->fence[i]->number, rq->fence[i]->name);
}

/* Sends NBD_OPT_GO on the connection that find_ready has chosen. */
static int
go(struct session *s)
{
    char text[EXPORT_NAME_MAX + 1];
    int e = export_name_format(&s->name, text);

    return e ? e : link_go_begin(s->peer->links[s->at], text, s->deadline_ms);
}

/* The connection that was asked has failed, or said no. */
static void
note_answer(struct session *s, struct link *k, int e)
{
    struct link_status st;

    link_get_status(k, &st);
    s->answer = e;
    s->refusal = export_refusal_parse(e == -EACCES ? st.refusal : "");
    if (s->refusal.text[0])
        snprintf(s->why, sizeof s->why, "refused: %s", s->refusal.text);
    else
        snprintf(s->why, sizeof s->why, "%s",
                 st.error[0] ? st.error : strerror(-e));
    s->refusal.text = s->why;
}

static struct session_limits
limits_of(const struct link_status *st)
{
    uint32_t most = st->block_max;
    struct export_info info;
    bool known = export_info_parse(st->description, &info) == 0;

    return (struct session_limits){
        .size = st->size,
        .max_io = most != 0 && most < MAX_IO_UNTOLD ? most : MAX_IO_UNTOLD,
        .readonly = st->flags & NBD_FLAG_READ_ONLY,
        .can_trim = st->flags & NBD_FLAG_SEND_TRIM,
        .can_zero = st->flags & NBD_FLAG_SEND_WRITE_ZEROES,
        .final_errors = known && info.final_errors,
    };
}

/* Can a connection that joins do all that was told of s? */
static bool
fits(const struct session *s, const struct link_status *st)
{
    struct session_limits its = limits_of(st);

    return st->state == LINK_LIVE && its.size >= s->limits.size &&
           its.max_io >= s->limits.max_io &&
           its.readonly <= s->limits.readonly &&
           its.can_trim >= s->limits.can_trim &&
           its.can_zero >= s->limits.can_zero;
}

static void
take_in_joined(struct session *s)
{
    for (size_t i = 0; i < LINKS_MAX; i++) {
        struct link *k = s->joining[i];
        struct link_status st;

        if (!k || link_go_result(k) == -EINPROGRESS)
            continue;
        s->joining[i] = NULL;
        link_get_status(k, &st);
        if (fits(s, &st)) {
            s->links[s->nlinks] = k;
            s->nlinks++; /* from here on others use it */
        } else {
            log_info("lun %s: cannot add another connection to %s: %s",
                     s->peers->lun->name, s->peer->host->name,
                     st.error[0] ? st.error
                     : st.refusal[0]
                         ? st.refusal
                         : "the peer serves a different export on it");
            peers_see_off(s->peers, k);
            s->places &= ~(UINT32_C(1) << i);
        }
    }
}

/* Set s->at to the next connection that is there and ready, and have nobody
 * else ask it. */
static bool
find_ready(struct session *s)
{
    struct peer *peer = s->peer;
    bool found = false;

    SCOPED_LOCK(&s->peers->lock);
    for (; s->at < LINKS_MAX; s->at++) {
        struct link *k = peer->links[s->at];
        struct export_info info;
        struct link_status st;

        if (!k || ((peer->asked | s->places) >> s->at & 1))
            continue;
        link_get_status(k, &st);
        found = !peers_link_problem(peer, &st, &s->want, &info, clock_ms());
        if (found)
            break;
    }
    if (found)
        peer->asked |= UINT32_C(1) << s->at;
    return found;
}

/* The connection that was asked is the session's from now on, or (take false)
 * one of those that stand by again. */
static struct link *
end_asking(struct session *s, bool take)
{
    struct peer *peer = s->peer;
    struct link *k = peer->links[s->at];

    SCOPED_LOCK(&s->peers->lock);
    peer->asked &= ~(UINT32_C(1) << s->at);
    if (take) {
        peer->links[s->at] = NULL;
        s->places |= UINT32_C(1) << s->at;
    }
    return k;
}

static void
ask_next(struct session *s)
{
    while (find_ready(s)) {
        struct link *k = s->peer->links[s->at];
        int e = go(s);

        s->answer = -EINPROGRESS;
        if (e == 0)
            return;
        note_answer(s, k, e);
        end_asking(s, false);
        s->at++;
    }
}

struct session *
peers_ask(struct peers *p, const struct peers_request *rq)
{
    struct session *s = calloc(1, sizeof *s);
    char text[EXPORT_NAME_MAX + 1];

    if (!s)
        return NULL;
    s->peers = p;
    s->peer = &p->peers[rq->peer];
    s->want = (struct peers_lun){
        .size = rq->size, .readonly = true, .cache = rq->cache};
    snprintf(s->want.id, sizeof s->want.id, "%s", rq->id);
    s->deadline_ms = rq->deadline_ms;
    s->aside = rq->aside;
    s->answer = -EAGAIN;
    snprintf(s->why, sizeof s->why, "no connection is ready");
    name_export(p, rq, &s->name);
    if (export_name_format(&s->name, text) < 0) {
        free(s);
        errno = ENAMETOOLONG;
        return NULL;
    }
    ask_next(s);
    return s;
}

static bool
is_complete(const struct session *s)
{
    return s->aside || (unsigned)__builtin_popcount(s->places) >=
                           s->peers->lun->connections;
}

static void
ask_to_join(struct session *s)
{
    for (; !is_complete(s) && find_ready(s); s->at++) {
        if (go(s) == 0)
            s->joining[s->at] = end_asking(s, true);
        else
            end_asking(s, false);
    }
}

/* The first connection has said yes; as many as there shall be are asked now.
 */
static void
begin(struct session *s)
{
    struct link_status st;

    s->links[0] = end_asking(s, true);
    link_get_status(s->links[0], &st);
    s->limits = limits_of(&st);
    s->limits.skips_flushes = s->name.cache == VIEW_CACHE_NONE;
    s->nlinks = 1;
    s->name.nfence = 0;
    LOCKED(&s->peers->lock, s->peer->serves++);
    ask_to_join(s);
}

void
session_grow(struct session *s)
{
    struct peer *peer = s->peer;
    uint64_t now_ms = clock_ms();

    take_in_joined(s);
    s->at = 0;
    if (is_complete(s) || !find_ready(s)) {
        s->ready_ms = 0;
        return;
    }
    end_asking(s, false);
    s->ready_ms = s->ready_ms ?: now_ms;
    if (s->ready_ms > peer->regained_ms + REGAIN_MOST_MS)
        peer->regains = 0;
    if (now_ms < s->ready_ms + clock_patience_ms(REGAIN_MS, peer->regains,
                                                 REGAIN_MOST_MS))
        return;
    peer->regains++;
    peer->regained_ms = now_ms;
    s->ready_ms = 0;
    s->deadline_ms = now_ms + s->peers->lun->timers.open_timeout;
    ask_to_join(s);
}

static void
note_refusal(struct session *s, const char *why)
{
    SCOPED_LOCK(&s->peers->lock);
    snprintf(s->peer->refusal, sizeof s->peer->refusal, "%.199s", why);
    s->peer->refused_ms = clock_ms();
}

int
session_answer(struct session *s, char *why, size_t whylen)
{
    while (s->answer == -EINPROGRESS) {
        struct link *k = s->peer->links[s->at];
        int e = link_go_result(k);
        struct link_status st;

        if (e == -EINPROGRESS)
            return e;
        link_get_status(k, &st);
        if (e == 0 && st.size < s->want.size) { /* smaller than ours now */
            link_break(k);
            e = -ESTALE;
        }
        note_answer(s, k, e);
        s->may_fence |= !s->refusal.early;
        if (e == 0) {
            begin(s);
            break;
        }
        end_asking(s, false);
        s->at++;
        if (e != -EACCES) /* else its other connections say no as well */
            ask_next(s);
    }
    if (!s->aside)
        note_refusal(s, s->answer == 0 ? "" : s->why);
    snprintf(why, whylen, "%s", s->why);
    return s->answer;
}

struct export_refusal
session_refusal(const struct session *s)
{
    return s ? s->refusal : (struct export_refusal){0};
}

bool
session_may_fence(const struct session *s)
{
    return s->may_fence;
}

bool
peers_answers(struct peers *p, int peer)
{
    uint64_t now = clock_ms();

    SCOPED_LOCK(&p->lock);
    for (size_t i = 0; i < LINKS_MAX; i++) {
        struct link_status st;

        if (!p->peers[peer].links[i])
            continue;
        link_get_status(p->peers[peer].links[i], &st);
        if (st.state == LINK_PARKED && st.info_ms != 0 &&
            (!st.info_sent_ms || now <= st.info_sent_ms + FRESH_MS))
            return true;
    }
    return p->peers[peer].serves > 0;
}

const struct session_limits *
session_limits(const struct session *s)
{
    return &s->limits;
}

void
session_start(struct session *s, struct link_call *c)
{
    /* Polled commands stay on one link until session_push finds it busy. */
    unsigned turn = c->polled ? s->turn : s->turn++;
    bool large = lanes_is_large(&c->command);
    uint64_t now_ms = clock_ms();
    struct link *k =
        s->links[lanes_choose(&s->lanes, large, turn, s->nlinks, now_ms)];

    if (large)
        lanes_note_queue(&s->lanes, link_oldest_ms(k), now_ms);
    link_start(k, c);
}

void
session_push(struct session *s)
{
    bool busy = false;

    for (size_t i = 0; i < s->nlinks; i++)
        busy |= link_push(s->links[i]);
    s->turn += busy;
}

size_t
session_poll_begin(struct session *s, struct pollfd *fds)
{
    size_t n = s->nlinks;

    _Static_assert(SESSION_FDS == LINKS_MAX * LINK_FDS, "room for all links");
    for (size_t i = 0; i < n; i++)
        link_poll_begin(s->links[i], fds + i * LINK_FDS);
    return n * LINK_FDS;
}

void
session_poll_end(struct session *s, const struct pollfd *fds, size_t n)
{
    for (size_t i = 0; i < n / LINK_FDS; i++)
        link_poll_end(s->links[i], fds + i * LINK_FDS);
}

/* A peer that is slow, or drains, still answers NBD_OPT_INFO on the connections
 * that stand by.  Where none of those to the same address is answered, the
 * network, the host or its proxy is lost, whatever TCP makes of it. */
static bool
is_silent(struct session *s, struct link *k)
{
    uint64_t oldest_ms = link_oldest_ms(k);
    size_t silent = 0, all = 0;

    if (!oldest_ms ||
        clock_ms() <= oldest_ms + s->peers->lun->timers.link_timeout)
        return false;
    SCOPED_LOCK(&s->peers->lock);
    for (size_t i = 0; i < LINKS_MAX; i++) {
        struct link *other = s->peer->links[i];
        struct link_status st;

        if (!other || strcmp(link_address(other), link_address(k)) != 0)
            continue;
        link_get_status(other, &st);
        /* A proxy that stops closes its port, and finishes its sessions. */
        silent += st.silent && !st.port_closed;
        all++;
    }
    return all > 0 && silent == all;
}

bool
session_is_silent(struct session *s)
{
    for (size_t i = 0; i < s->nlinks; i++)
        if (is_silent(s, s->links[i]))
            return true;
    return false;
}

bool
session_broken(struct session *s, char *why, size_t whylen)
{
    /* taken on the word of an identity, and that has been proven wrong? */
    if (LOCKED(&s->peers->lock, s->peer->proof.state == PROOF_OTHER)) {
        snprintf(why, whylen, "%s has a different LUN", s->peer->host->name);
        return true;
    }
    for (size_t i = 0; i < s->nlinks; i++) {
        struct link *k = s->links[i];
        struct link_status st;

        link_get_status(k, &st);
        if (st.state == LINK_LIVE && !is_silent(s, k))
            continue;
        snprintf(why, whylen, "connection to %s lost: %s", s->peer->host->name,
                 st.state == LINK_LIVE ? "no response from its address"
                 : st.error[0]         ? st.error
                                       : "closed");
        return true;
    }
    return false;
}

void
session_break(struct session *s)
{
    for (size_t i = 0; i < s->nlinks; i++)
        link_break(s->links[i]);
}

void
session_close(struct session *s)
{
    if (!s)
        return;
    if (s->answer == -EINPROGRESS) /* whatever it is about to answer */
        link_break(end_asking(s, false));
    LOCKED(&s->peers->lock, s->peer->serves -= s->nlinks > 0);
    for (size_t i = 0; i < s->nlinks; i++)
        peers_see_off(s->peers, s->links[i]);
    for (size_t i = 0; i < LINKS_MAX; i++)
        peers_see_off(s->peers, s->joining[i]);
    free(s);
}
