/* SPDX-License-Identifier: BSD-3-Clause */
/* What all connections have in common.
 *
 * Threads: main accepts, reloads, stops; each connection comes and goes with
 * its own; the control socket's drains and reads.  A connection on the list
 * is alive as long as the lock is held.
 */
#include "proxy/server.h"

#include <arpa/inet.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/scoped.h"
#include "common/thread.h"
#include "common/link/certs.h"
#include "proxy/conn.h"

/* Of the time to stop, what is kept for those that would not drain. */
#define STOP_RESERVE_MS 500

static unsigned
conns_for_descriptors(void)
{
    struct rlimit limit;
    rlim_t most;

    if (getrlimit(RLIMIT_NOFILE, &limit) < 0)
        return 128;
    limit.rlim_cur = limit.rlim_max;
    setrlimit(RLIMIT_NOFILE, &limit);
    if (getrlimit(RLIMIT_NOFILE, &limit) < 0 || limit.rlim_cur < 256)
        return 32;
    most = (limit.rlim_cur - 128) / SERVER_FDS_PER_CONN;
    return most < SERVER_CONNS_MAX ? (unsigned)most : SERVER_CONNS_MAX;
}

static bool
create_shares(struct server *s)
{
    const struct config *c = s->config;

    s->shares = calloc(c->nluns ? c->nluns : 1, sizeof *s->shares);
    if (!s->shares) {
        log_error("out of memory");
        return false;
    }
    for (size_t i = 0; i < c->nluns; i++) {
        struct share *share;

        if (!config_lun_has(&c->luns[i], c->self))
            continue;
        share = share_create(c, &c->luns[i]);
        if (!share)
            return false;
        s->shares[s->nshares++] = share;
    }
    if (s->nshares == 0)
        log_warning("no LUN names this host (%s): nothing to serve",
                    c->self->name);
    return true;
}

struct server *
server_create(const struct config *c)
{
    struct server *s = calloc(1, sizeof *s);
    char err[512];

    if (!s) {
        log_error("out of memory");
        return NULL;
    }
    s->config = c;
    s->started_ms = clock_real_ms();
    s->max_conns = conns_for_descriptors();
    s->refusals = (struct limit){.burst = 20, .every_ms = 1000};
    pthread_mutex_init(&s->lock, NULL);
    pthread_cond_init(&s->gone, NULL);
    s->tls = tls_create(c, err, sizeof err);
    if (!s->tls)
        log_error("%s", err);
    certs_log(c);
    if (!s->tls || !create_shares(s)) {
        server_destroy(s, 0);
        return NULL;
    }
    return s;
}

void
server_destroy(struct server *s, uint64_t deadline_ms)
{
    if (!s)
        return;
    for (size_t i = 0; i < s->nshares; i++)
        share_stop(s->shares[i], deadline_ms);
    for (size_t i = 0; i < s->nshares; i++)
        share_destroy(s->shares[i]);
    free(s->shares);
    tls_destroy(s->tls);
    pthread_cond_destroy(&s->gone);
    pthread_mutex_destroy(&s->lock);
    free(s);
}

struct share *
server_share(struct server *s, const char *name)
{
    for (size_t i = 0; i < s->nshares; i++)
        if (strcmp(share_config(s->shares[i])->name, name) == 0)
            return s->shares[i];
    return NULL;
}

/* ---- connections ------------------------------------------------------- */

/* Addresses in the configuration are as they were written. */
static bool
same_address(const char *a, const char *b)
{
    struct in6_addr x, y;

    if (inet_pton(AF_INET6, a, &x) == 1 && inet_pton(AF_INET6, b, &y) == 1)
        return memcmp(&x, &y, sizeof x) == 0;
    return strcmp(a, b) == 0;
}

static bool
is_from_host(const struct config *c, const char *ip)
{
    for (size_t i = 0; i < c->nhosts; i++)
        for (size_t j = 0; j < c->hosts[i].naddresses; j++)
            if (same_address(c->hosts[i].addresses[j], ip))
                return true;
    return false;
}

/* Why c may not begin its handshake now; NULL: it may. */
static const char *
no_room_locked(const struct server *s, const struct conn *c)
{
    unsigned most = s->max_conns / 2, strangers = 0, near = 0, outside = 0;

    if (most > SERVER_STRANGERS_MAX)
        most = SERVER_STRANGERS_MAX;
    for (const struct conn *o = s->conns; o; o = o->next) {
        if (o->peer)
            continue;
        strangers++;
        near += strcmp(o->ip, c->ip) == 0;
        outside += !o->from_host;
    }
    if (s->stopping)
        return "stopping";
    if (s->nconns >= s->max_conns)
        return "too many connections";
    if (strangers >= most)
        return "too many connections in their handshake";
    if (near >= SERVER_STRANGERS_ADDRESS_MAX)
        return "too many connections in their handshake from this address";
    if (!c->from_host && outside >= most / 2)
        return "too many connections in their handshake from addresses of no "
               "configured host";
    return NULL;
}

const char *
server_add(struct server *s, struct conn *c)
{
    const char *why;

    c->from_host = is_from_host(s->config, c->ip);
    SCOPED_LOCK(&s->lock);
    why = no_room_locked(s, c);
    if (why)
        return why;
    snprintf(c->name, sizeof c->name, "conn %" PRIu64, ++s->last_id);
    c->next = s->conns;
    s->conns = c;
    s->nconns++;
    return NULL;
}

const char *
server_identify(struct server *s, struct conn *c,
                const struct config_host *peer)
{
    STACK_OF(X509) *chain = SSL_get_peer_cert_chain(c->stream.ssl);
    unsigned same = 0;

    SCOPED_LOCK(&s->lock);
    for (const struct conn *o = s->conns; o; o = o->next)
        same += o->peer == peer;
    if (same >= SERVER_HOST_MAX)
        return "too many connections from this host";
    c->peer = peer;
    c->cert = SSL_get1_peer_certificate(c->stream.ssl);
    c->chain = chain ? X509_chain_up_ref(chain) : NULL;
    return NULL;
}

static void
remove_locked(struct server *s, struct conn *c)
{
    struct conn **p;

    for (p = &s->conns; *p != c; p = &(*p)->next)
        ;
    *p = c->next;
    s->nconns--;
    pthread_cond_broadcast(&s->gone);
}

void
server_remove(struct server *s, struct conn *c)
{
    SCOPED_LOCK(&s->lock);
    remove_locked(s, c);
}

bool
server_leave(struct server *s, struct conn *c, pthread_t *before)
{
    bool any;

    SCOPED_LOCK(&s->lock);
    remove_locked(s, c);
    *before = s->last;
    any = s->any_last;
    s->last = pthread_self();
    s->any_last = true;
    return any;
}

void
server_join(pthread_t thread)
{
    struct timespec until;

    clock_gettime(CLOCK_REALTIME, &until);
    until.tv_sec++;
    if (pthread_timedjoin_np(thread, NULL, &until) != 0)
        pthread_detach(thread);
}

void
server_refused(struct server *s, const struct conn *c, const char *why)
{
    unsigned withheld = 0;

    atomic_fetch_add(&s->refused, 1);
    if (!LOCKED(&s->lock, limit_allow(&s->refusals, clock_ms(), &withheld)))
        return;
    if (withheld > 0)
        log_warning("%u more refusals were not logged", withheld);
    log_warning("%s: refused %s%s%s: %s", c->name[0] ? c->name : "conn",
                c->address, c->peer ? ", " : "", c->peer ? c->peer->name : "",
                why);
}

/* ---- for main and the control socket ----------------------------------- */

int
server_drain(struct server *s, const char *name, bool on)
{
    struct share *share;

    if (name) {
        share = server_share(s, name);
        if (!share)
            return -ENOENT;
        share_drain(share, on);
        return 0;
    }
    LOCKED(&s->lock, s->draining = on);
    for (size_t i = 0; i < s->nshares; i++)
        share_drain(s->shares[i], on);
    return 0;
}

/* The first connection, from c on, with the certificate and chain of like. */
static struct conn *
find_alike(struct conn *c, const struct conn *like)
{
    int n = sk_X509_num(like->chain);

    for (; c; c = c->next) {
        bool same = c->peer == like->peer && c->cert &&
                    X509_cmp(c->cert, like->cert) == 0 &&
                    sk_X509_num(c->chain) == n;

        for (int i = 0; same && i < n; i++)
            same = X509_cmp(sk_X509_value(c->chain, i),
                            sk_X509_value(like->chain, i)) == 0;
        if (same)
            break;
    }
    return c;
}

/* Each verification hashes the whole CRL.  One for every connection could hold
 * the lock until the watchdog kills the proxy. */
static void
verify_alike_locked(struct server *s, struct conn *c)
{
    char err[512];

    if (tls_check_again(s->tls, c->cert, c->chain, err, sizeof err) == 0)
        return;
    for (; c; c = find_alike(c->next, c)) {
        log_warning("%s: closed, %s is no longer accepted: %s", c->name,
                    c->peer->name, err);
        conn_order(c, SESSION_FINISH);
    }
}

static void
reload(struct server *s, const char *told)
{
    char err[512];

    if (tls_reload(s->tls, err, sizeof err)) {
        if (strcmp(err, told) != 0)
            log_error("certificates not reloaded, the previous ones remain in "
                      "use: %s",
                      err);
        strcpy(s->reload_error, err);
        return;
    }
    s->reload_error[0] = '\0';
    log_info("certificates reloaded");
    certs_log(s->config);
    SCOPED_LOCK(&s->lock);
    for (struct conn *c = s->conns; c; c = c->next)
        if (c->cert && find_alike(s->conns, c) == c)
            verify_alike_locked(s, c);
}

void
server_reload(struct server *s)
{
    reload(s, "");
}

void
server_look(struct server *s)
{
    if (tls_changed(s->tls))
        reload(s, s->reload_error);
}

/* Tell those that serve nothing (all: everybody) to end. */
static void
order_locked(struct server *s, bool all)
{
    for (struct conn *c = s->conns; c; c = c->next)
        if (all || atomic_load(&c->phase) != CONN_LIVE)
            conn_order(c, all ? SESSION_ABANDON : SESSION_FINISH);
}

bool
server_stop(struct server *s, uint64_t deadline_ms)
{
    bool ended;

    server_drain(s, NULL, true);
    pthread_mutex_lock(&s->lock);
    s->stopping = true;
    order_locked(s, false);
    while (s->nconns > 0 &&
           wait_cond(&s->gone, &s->lock, deadline_ms - STOP_RESERVE_MS))
        ;
    order_locked(s, true);
    while (s->nconns > 0 && wait_cond(&s->gone, &s->lock, deadline_ms))
        ;
    ended = s->nconns == 0;
    pthread_mutex_unlock(&s->lock);
    if (ended && s->any_last)
        server_join(s->last);
    return ended;
}
