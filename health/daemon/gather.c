/* SPDX-License-Identifier: BSD-3-Clause */
/* Asks processes and hosts again and again.
 *
 * Threads: ask_processes and ask_hosts, each the only one that asks its
 * sources; both, and gather_lock's callers, touch the picture under lock. */
#include "health/daemon/gather.h"

#include <curl/curl.h>
#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/file/device_record.h"
#include "common/file/stamp.h"
#include "common/log.h"
#include "common/scoped.h"
#include "common/thread.h"
#include "common/timers.h"
#include "common/control/ctl_client.h"
#include "health/daemon/summary.h"
#include "health/judge/fields.h"
#include "health/judge/judge.h"
#include "health/judge/survey.h"
#include "common/file/hostlock.h"

#define SETUP_INTERVAL_MS 10000

struct gather {
    /* fixed after gather_start */
    const struct config *config;
    pthread_t processes, hosts;
    bool has_processes, has_hosts; /* the threads run */

    /* ask_processes' only */
    struct stamp file; /* the configuration's, when it was last read */
    uint64_t setup_ms; /* when read_setup runs next */
    char units[UNITS_MAX][UNIT_NAME_MAX];

    /* ask_hosts' only */
    struct asked {
        struct gather *g;
        const struct config_host *host;
        size_t address;        /* the one that answered last */
        bool failing;          /* none did in the last round */
        bool heard;            /* in this round */
        char error[300];       /* why not, at that address */
    } asked[CONFIG_HOSTS_MAX]; /* as the picture's hosts */
    struct ctl_call *calls;    /* room for all their addresses */

    _Atomic uint64_t rest_ms; /* when the last round ended; 0: one is running */

    pthread_mutex_t lock;
    /* guarded by lock */
    pthread_cond_t stop_cond; /* stop was set */
    bool stop;
    struct picture picture;
    struct unread {
        char *text; /* NULL: the picture has this host's last answer */
        uint64_t heard_ms;
    } unread[CONFIG_HOSTS_MAX];
};

/* Until deadline_ms; false: it is time to end. */
static bool
pause_until(struct gather *g, uint64_t deadline_ms)
{
    SCOPED_LOCK(&g->lock);
    while (!g->stop && wait_cond(&g->stop_cond, &g->lock, deadline_ms))
        ;
    return !g->stop;
}

/* ---- this host's processes --------------------------------------------- */

static void
take_answers(struct gather *g, char *const *paths, size_t n,
             struct ctl_call *calls, uint64_t asked_ms)
{
    uint64_t now_ms = clock_ms();

    SCOPED_LOCK(&g->lock);
    if (picture_processes(&g->picture, paths, n, now_ms) == 0) {
        for (size_t i = 0; i < n; i++) {
            struct picture_source *s = &g->picture.processes[i];
            struct ctl_call *c = &calls[i];
            bool good = c->status == 200;

            /* sorted alike, since their folder is one */
            picture_heard(s, good ? c->reply : NULL, c->error, now_ms);
            if (!good)
                continue;
            s->asked_ms = asked_ms;
            c->reply = NULL;
        }
    }
}

/* Frees a known process's last answer at once: with 256 plugins, two rounds of
 * answers would take 100 MB. */
static void
replace_answer(struct ctl_call *c, size_t bytes)
{
    char *name = picture_name(c->socket_path);
    struct gather *g = c->opaque;
    struct picture_source *s;

    (void)bytes;
    SCOPED_LOCK(&g->lock);
    s = name ? picture_find(&g->picture, name) : NULL;
    if (s)
        picture_heard(s, json_incref(c->reply), "", clock_ms());
    free(name);
}

static void
tell_blind(struct gather *g, int err)
{
    SCOPED_LOCK(&g->lock);
    if (!g->picture.error[0] || g->picture.looked_ms == 0)
        log_error("%s: %s", g->config->rundir, strerror(-err));
    snprintf(g->picture.error, sizeof g->picture.error, "%s", strerror(-err));
}

static void
units_round(struct gather *g)
{
    int n = units_enabled("", g->units);

    SCOPED_LOCK(&g->lock);
    g->picture.units_unknown =
        n < 0 ||
        picture_units(&g->picture, g->units, (size_t)n, clock_ms()) < 0;
}

static void
processes_round(struct gather *g)
{
    char **paths = NULL;
    int n = ctl_find(g->config->rundir, &paths);
    struct ctl_call *calls;
    uint64_t asked_ms;

    if (n < 0) {
        tell_blind(g, n);
        return;
    }
    calls = calloc((size_t)n + 1, sizeof *calls);
    for (int i = 0; calls && i < n; i++)
        calls[i] = (struct ctl_call){
            .socket_path = paths[i],
            .timeout_ms = PICTURE_ASK_TIMEOUT_MS,
            .parsed = replace_answer,
            .opaque = g,
        };
    asked_ms = clock_ms();
    if (calls && ctl_ask(calls, (size_t)n) == 0)
        take_answers(g, paths, (size_t)n, calls, asked_ms);
    for (int i = 0; i < n; i++) {
        if (calls)
            ctl_call_fini(&calls[i]);
        free(paths[i]);
    }
    free(calls);
    free(paths);
}

/* A process that began with another file is told; one with mistakes is none. */
static void
read_file(struct gather *g)
{
    struct config *newest;

    if (!stamp_renew(&g->file, g->config->file))
        return;
    newest = config_load_text(g->config->file, NULL);
    if (!newest)
        return;
    SCOPED_LOCK(&g->lock);
    config_destroy(g->picture.newest);
    g->picture.newest = newest;
}

static void
locks_round(struct gather *g)
{
    size_t n = g->config->nluns;
    const char **luns = calloc(n + 1, sizeof *luns);
    bool *held = calloc(n + 1, sizeof *held);
    bool known;

    for (size_t i = 0; luns && i < n; i++)
        luns[i] = g->config->luns[i].name;
    known =
        luns && held && hostlock_held(g->config->rundir, luns, n, held) == 0;
    SCOPED_LOCK(&g->lock);
    g->picture.held_unknown = !known;
    if (known)
        memcpy(g->picture.held, held, n * sizeof *held);
    free(luns);
    free(held);
}

static void
read_records(struct gather *g)
{
    json_t *devices = device_record_list(g->config->rundir, "");
    json_t *saved = survey_saved(g->config->rundir);

    SCOPED_LOCK(&g->lock);
    json_decref(g->picture.saved);
    g->picture.saved = saved;
    json_decref(g->picture.devices);
    g->picture.devices = devices;
}

static void
read_setup(struct gather *g)
{
    struct cert certs[CERTS_MAX];
    size_t n = certs_read(g->config, certs);
    json_t *bypass = survey_bypass(g->config);

    SCOPED_LOCK(&g->lock);
    g->picture.bypass_unknown = !bypass;
    if (bypass) {
        json_decref(g->picture.bypass);
        g->picture.bypass = bypass;
    }
    memcpy(g->picture.certs, certs, n * sizeof certs[0]);
    g->picture.ncerts = n;
}

static void
look_around(struct gather *g)
{
    if (clock_ms() >= g->setup_ms) {
        read_setup(g);
        g->setup_ms = clock_ms() + SETUP_INTERVAL_MS;
    }
    locks_round(g); /* first: who takes one has a socket by then */
    read_file(g);
    processes_round(g);
    units_round(g);
    read_records(g);
}

static void *
ask_processes(void *arg)
{
    struct gather *g = arg;
    uint64_t interval_ms = PICTURE_ASK_INTERVAL_MS, trouble_ms = clock_ms();

    while (pause_until(g, clock_ms() + interval_ms)) {
        g->rest_ms = 0;
        look_around(g);
        g->rest_ms = clock_ms();
        if (!LOCKED(&g->lock, picture_is_calm(&g->picture)))
            trouble_ms = clock_ms();
        interval_ms = PICTURE_ASK_INTERVAL_MS;
        if (clock_ms() >= trouble_ms + TIMERS_CALM_MS)
            interval_ms *= TIMERS_CALM_FACTOR;
    }
    return NULL;
}

bool
gather_rests_since(const struct gather *g, uint64_t since_ms)
{
    uint64_t rest_ms = g->rest_ms;

    return rest_ms != 0 && rest_ms < since_ms;
}

/* ---- the other hosts --------------------------------------------------- */

/* What says it is another host, or none of ours, is not that host. */
static const char *
not_its_word(const struct gather *g, const char *host, const json_t *reply)
{
    if (!reply)
        return CTL_INVALID;
    if (!field_is(reply, "cluster", g->config->cluster_name))
        return "answered for another cluster";
    return field_is(reply, "host", host) ? NULL : "answered as another host";
}

/* The host's share of what detourctl accepts as /cluster. */
static size_t
answer_limit(const struct config *c)
{
    return MIN(CTL_REPLY_MAX, CTL_LARGE_REPLY_MAX / c->nhosts);
}

static void
read_host_locked(struct gather *g, size_t i)
{
    struct picture_source *s = &g->picture.hosts[i];
    struct unread *u = &g->unread[i];
    json_auto_t *reply = NULL;
    const char *why;

    if (!u->text)
        return;
    reply = json_loads(u->text, 0, NULL);
    why = not_its_word(g, s->name, reply);
    picture_heard(s, why ? NULL : json_incref(reply), why, u->heard_ms);
    free(u->text);
    u->text = NULL;
}

void
gather_read_hosts(struct gather *g)
{
    for (size_t i = 0; i < g->picture.nhosts; i++)
        read_host_locked(g, i);
}

static void
note_answer(struct asked *a, const char *address)
{
    for (size_t k = 0; k < a->host->naddresses; k++)
        if (a->host->addresses[k] == address)
            a->address = k;
    a->heard = true;
}

/* Most answers are replaced before anybody needs them.  So one that begins as
 * that host's /status does is kept as text, unless it is large. */
static bool
keep_unread(struct ctl_call *c, const char *text, size_t bytes)
{
    struct asked *a = c->opaque;
    struct gather *g = a->g;
    struct unread *u = &g->unread[a - g->asked];
    char start[256], *copy;

    if (a->heard) /* at another address */
        return true;
    snprintf(start, sizeof start, "{\"cluster\":\"%s\",\"host\":\"%s\",",
             g->config->cluster_name, a->host->name);
    if (bytes > SUMMARY_CLUSTER_BYTES / g->config->nhosts ||
        strncmp(text, start, strlen(start)) != 0)
        return false;
    copy = strdup(text);
    if (!copy)
        return false;
    note_answer(a, c->address);
    SCOPED_LOCK(&g->lock);
    free(u->text);
    *u = (struct unread){copy, clock_ms()};
    return true;
}

/* Takes answer; NULL: there was none. */
static void
record_host(struct asked *a, json_t *answer)
{
    struct gather *g = a->g;
    size_t i = (size_t)(a - g->asked);

    SCOPED_LOCK(&g->lock);
    read_host_locked(g, i); /* the older answer comes first */
    picture_heard(&g->picture.hosts[i], answer, a->error, clock_ms());
}

/* At once, so that no two rounds of answers are in memory. */
static void
take_parsed(struct ctl_call *c, [[maybe_unused]] size_t bytes)
{
    struct asked *a = c->opaque;
    const char *why = not_its_word(a->g, a->host->name, c->reply);

    if (why) {
        snprintf(c->error, sizeof c->error, "%s", why);
    } else {
        note_answer(a, c->address);
        record_host(a, json_incref(c->reply));
    }
    ctl_call_fini(c);
}

/* A round asks each host at the address that answered last, and then, if it must,
 * at the others.  A host that is failing gets all its calls in the first part, so
 * that it does not delay every round twice. */
static void
ask_addresses(struct gather *g, struct ctl_call *calls, bool first_part)
{
    size_t n = 0;

    for (struct asked *a = g->asked; a < g->asked + g->picture.nhosts; a++)
        for (size_t k = 0; !a->heard && k < a->host->naddresses; k++)
            if ((a->failing || k == a->address) == first_part)
                calls[n++] = (struct ctl_call){
                    .address = a->host->addresses[k],
                    .config = g->config,
                    .path = "/status?summary",
                    .timeout_ms = PICTURE_HOST_TIMEOUT_MS,
                    .max_bytes = answer_limit(g->config),
                    .defer = keep_unread,
                    .parsed = take_parsed,
                    .opaque = a,
                    .error = "out of memory",
                };
    if (n > 0)
        ctl_ask(calls, n);
    for (struct ctl_call *c = calls; c < calls + n; c++) {
        struct asked *a = c->opaque;

        if (c->address == a->host->addresses[a->address])
            snprintf(a->error, sizeof a->error, "%s", c->error);
        ctl_call_fini(c);
    }
}

static void
hosts_round(struct gather *g)
{
    ask_addresses(g, g->calls, true);
    ask_addresses(g, g->calls, false);
    for (struct asked *a = g->asked; a < g->asked + g->picture.nhosts; a++) {
        if (!a->heard)
            record_host(a, nullptr);
        a->failing = !a->heard;
        a->heard = false;
    }
}

static void *
ask_hosts(void *arg)
{
    struct gather *g = arg;
    uint64_t began_ms;

    do {
        began_ms = clock_ms();
        hosts_round(g);
    } while (pause_until(g, began_ms + PICTURE_HOST_INTERVAL_MS));
    return NULL;
}

/* ---- start and stop ---------------------------------------------------- */

static int
start_threads(struct gather *g)
{
    int err = thread_start(&g->processes, ask_processes, g);
    char why[200];

    g->has_processes = err == 0;
    if (judge_too_large(g->config, 0, why, sizeof why)) {
        log_error("%s. Only this host is monitored.", why);
    } else if (err == 0 && g->picture.nhosts > 0) {
        err = thread_start(&g->hosts, ask_hosts, g);
        g->has_hosts = err == 0;
    }
    return err;
}

static int
init_hosts(struct gather *g)
{
    size_t addresses = 1;

    for (size_t i = 0; i < g->picture.nhosts; i++) {
        const struct config_host *h =
            config_host(g->config, g->picture.hosts[i].name);

        g->asked[i] = (struct asked){.g = g, .host = h};
        addresses += h->naddresses;
    }
    g->calls = calloc(addresses, sizeof *g->calls);
    return g->calls ? 0 : -ENOMEM;
}

static int
init(struct gather *g, const struct config *c)
{
    g->config = c;
    pthread_mutex_init(&g->lock, NULL);
    pthread_cond_init(&g->stop_cond, NULL);
    if (picture_init(&g->picture, c, clock_ms()) < 0 || init_hosts(g) < 0 ||
        curl_global_init(CURL_GLOBAL_DEFAULT))
        return -ENOMEM;
    /* Before anybody is answered: an empty picture says that nothing runs. */
    look_around(g);
    return start_threads(g);
}

struct gather *
gather_start(const struct config *c)
{
    struct gather *g = calloc(1, sizeof *g);
    int err;

    if (!g)
        return NULL;
    err = init(g, c);
    if (err == 0)
        return g;
    gather_stop(g);
    errno = -err;
    return NULL;
}

void
gather_stop(struct gather *g)
{
    if (!g)
        return;
    LOCKED(&g->lock, g->stop = true; pthread_cond_broadcast(&g->stop_cond));
    if (g->has_processes)
        pthread_join(g->processes, NULL);
    if (g->has_hosts)
        pthread_join(g->hosts, NULL);
    for (size_t i = 0; i < g->picture.nhosts; i++)
        free(g->unread[i].text);
    free(g->calls);
    picture_fini(&g->picture);
    pthread_cond_destroy(&g->stop_cond);
    pthread_mutex_destroy(&g->lock);
    free(g);
}

const struct picture *
gather_lock(struct gather *g)
{
    pthread_mutex_lock(&g->lock);
    return &g->picture;
}

void
gather_unlock(struct gather *g)
{
    pthread_mutex_unlock(&g->lock);
}
