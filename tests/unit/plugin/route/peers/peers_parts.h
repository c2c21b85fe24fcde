/* SPDX-License-Identifier: BSD-3-Clause */
/* A cluster whose links are played. */
#ifndef DETOUR_TESTS_PEERS_PARTS_H
#define DETOUR_TESTS_PEERS_PARTS_H

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>

#include "common/clock.h"
#include "plugin/route/peers/peers.h"

#define HOSTS 4 /* we are the first; peer 0 is host b, half way round */
#define PEERS (HOSTS - 1)
#define MANY  16
#define GIB   (UINT64_C(1) << 30)

/* ---- links -------------------------------------------------------------- */

struct link {
    char peer[16];
    const char *address;
    bool ended, live;
    bool first, went; /* it was asked for GO: first, or to join */
};

static struct peers *peers;

static struct {
    struct link_status says[MANY]; /* every link to the host's status */
    int go_result;
    int join_result;      /* of those that join */
    uint64_t join_size;   /* that those links tell, if not 0 */
    struct link *used[2]; /* what session_start came to, each once */
    unsigned nused;
    unsigned links[MANY];  /* how many there are, and are to stay */
    unsigned alive;        /* and those that were told to end */
    uint64_t later_ms;     /* the clock is ahead */
    unsigned waited_alone; /* destroyed before the others were told to end */
    bool farewell_lasts;   /* of every link that ends */
    unsigned told_to_end, gos, breaks;
    char go_name[EXPORT_NAME_MAX + 1];
    enum link_failure fails_as;       /* each link, once, when it is created */
    const char *waits_at;             /* links to this address: for long */
    const char *silent_at;            /* nobody answers there */
    bool port_closed;                 /* but its host refuses */
    const char *refuses_at, *refusal; /* the newest answer, at this address */
} t;

struct link *__wrap_link_create(const struct link_options *opt);
void __wrap_link_end(struct link *k);
void __wrap_link_destroy(struct link *k);
bool __wrap_link_try_destroy(struct link *k);
void __wrap_link_get_status(struct link *k, struct link_status *st);
int __wrap_link_go_begin(struct link *k, const char *name,
                         uint64_t deadline_ms);
int __wrap_link_go_result(struct link *k);
void __wrap_link_start(struct link *k, struct link_call *c);
void __wrap_link_break(struct link *k);
void __wrap_link_set_calm(struct link *k, bool calm);
const char *__wrap_link_address(const struct link *k);
uint64_t __wrap_link_oldest_ms(struct link *k);

int __real_clock_gettime(clockid_t id, struct timespec *ts);
int __wrap_clock_gettime(clockid_t id, struct timespec *ts);

int
__wrap_clock_gettime(clockid_t id, struct timespec *ts)
{
    int r = __real_clock_gettime(id, ts);

    ts->tv_sec += (time_t)(t.later_ms / 1000);
    return r;
}

static inline unsigned
linked_hosts(void)
{
    unsigned n = 0;

    for (size_t i = 0; i < MANY; i++)
        n += t.links[i] > 0;
    return n;
}

static inline size_t
host_of(const struct link *k)
{
    return (size_t)(k->peer[0] - 'a');
}

struct link *
__wrap_link_create(const struct link_options *opt)
{
    struct link *k = calloc(1, sizeof *k);

    snprintf(k->peer, sizeof k->peer, "%s", opt->peer);
    k->address = opt->address;
    atomic_fetch_add(&opt->failures->of[t.fails_as], 1);
    t.links[host_of(k)]++;
    t.alive++;
    return k;
}

void
__wrap_link_end(struct link *k)
{
    if (!k->ended)
        t.links[host_of(k)]--;
    k->ended = true;
    t.told_to_end++;
}

void
__wrap_link_destroy(struct link *k)
{
    if (!k)
        return;
    if (!k->ended) {
        t.links[host_of(k)]--;
        t.waited_alone++;
    }
    t.alive--;
    free(k);
}

bool
__wrap_link_try_destroy(struct link *k)
{
    if (t.farewell_lasts)
        return false;
    __wrap_link_destroy(k);
    return true;
}

void
__wrap_link_get_status(struct link *k, struct link_status *st)
{
    *st = t.says[host_of(k)];
    st->silent = t.silent_at && strcmp(k->address, t.silent_at) == 0;
    st->port_closed = t.port_closed;
    if (t.refuses_at && strcmp(k->address, t.refuses_at) == 0) {
        st->would_serve = false;
        st->info_ms += 500;
        snprintf(st->refusal, sizeof st->refusal, "%s", t.refusal);
    }
    if (k->live)
        st->state = LINK_LIVE;
    if (!k->went)
        return;
    st->state = t.join_result == 0 ? LINK_LIVE : LINK_DEAD;
    if (t.join_size)
        st->size = t.join_size;
}

/* The first of a session is told whom to fence. */
int
__wrap_link_go_begin(struct link *k, const char *name, uint64_t deadline_ms)
{
    (void)deadline_ms;
    k->first = strstr(name, "fence=") != NULL;
    k->went = !k->first;
    t.gos++;
    snprintf(t.go_name, sizeof t.go_name, "%s", name);
    return 0;
}

int
__wrap_link_go_result(struct link *k)
{
    assert_true(k->first || k->went);
    k->live = k->first && t.go_result == 0;
    return k->first ? t.go_result : t.join_result;
}

void
__wrap_link_start(struct link *k, struct link_call *c)
{
    (void)c;
    if (t.nused == 0 || t.used[0] != k)
        t.used[t.nused++ % 2] = k;
}

void
__wrap_link_set_calm(struct link *k, bool calm)
{
    (void)k;
    (void)calm;
}

void
__wrap_link_break(struct link *k)
{
    (void)k;
    t.breaks++;
}

const char *
__wrap_link_address(const struct link *k)
{
    return k->address;
}

uint64_t
__wrap_link_oldest_ms(struct link *k)
{
    return t.waits_at && strcmp(k->address, t.waits_at) == 0;
}

/* ---- the cluster -------------------------------------------------------- */

static char names[HOSTS][2] = {"a", "c", "b", "d"};
static char *addresses[] = {(char *)"127.0.0.1"};
static struct config_host hosts[HOSTS];
static const struct config_host *members[HOSTS];
static struct config cfg;
static struct config_lun lun;
static struct peers_lun want;

static inline void
nothing(void *opaque)
{
    (void)opaque;
}

static inline struct link_status
parked(void)
{
    struct link_status st = {.state = LINK_PARKED,
                             .would_serve = true,
                             .info_ms = 1,
                             .size = GIB,
                             .block_min = 512};

    snprintf(st.description, sizeof st.description,
             "detour 1 id=naa.6001 state=serving load=0 sessions=0 release=7");
    return st;
}

static inline int
setup(void **state)
{
    (void)state;
    memset(&t, 0, sizeof t);
    for (size_t i = 0; i < HOSTS; i++) {
        hosts[i] = (struct config_host){.name = names[i],
                                        .number = (unsigned)i + 1,
                                        .addresses = addresses,
                                        .naddresses = 1};
        members[i] = &hosts[i];
        t.says[i] = parked();
    }
    cfg = (struct config){.hosts = hosts,
                          .nhosts = HOSTS,
                          .self = hosts,
                          .statedir = (char *)"/dev/null"};
    lun = (struct config_lun){.name = (char *)"vm",
                              .device = (char *)"/dev/vm",
                              .hosts = members,
                              .nhosts = HOSTS,
                              .standby_peers = 2,
                              .connections = 2};
    want = (struct peers_lun){.id = "naa.6001", .size = GIB, .block_size = 512};
    peers = peers_create(&cfg, &lun, "main", NULL, nothing, NULL);
    return peers ? 0 : -1;
}

static inline int
teardown(void **state)
{
    (void)state;
    peers_destroy(peers);
    for (size_t i = 0; i < HOSTS; i++)
        assert_int_equal(t.links[i], 0);
    assert_int_equal(t.alive, 0);
    return 0;
}

static inline bool
is_ready(int peer)
{
    struct route_peer view[PEERS];

    peers_view(peers, &want, view);
    return view[peer].ready;
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

#endif
