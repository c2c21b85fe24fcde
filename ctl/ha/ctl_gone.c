/* SPDX-License-Identifier: BSD-3-Clause */
/* detourctl gone: asks the other hosts what is left of dead ones.
 *
 * No answer counts that may have been made before the command began, since
 * the caller's word that the hosts are off is of that moment. */
#include "ctl/ha/ctl_gone.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/config/config_last.h"
#include "ctl/ctl_print.h"
#include "ctl/ha/ctl_off.h"
#include "ctl/ha/ctl_proxies.h"
#include "ctl/ha/ctl_unreachable.h"
#include "ctl/ha/gone.h"
#include "common/control/origin.h"
#include "health/judge/fields.h"
#include "health/judge/picture.h"

#define ASK_INTERVAL_S 1
/* A busy client has sent something new by then. */
#define ASK_SOON_US 50000
/* A proxy that has not answered anew by then is told as silent. */
#define FRESH_MS (PICTURE_SILENT_MS + 1000)
/* Management controllers are slow, and not to be asked each second. */
#define POWER_INTERVAL_MS 10000

/* One command; its arrays are as those of the configuration's hosts. */
struct inquiry {
    const struct ctl *ctl;
    struct gone gone;
    const struct config_host **hosts; /* gone.hosts */
    uint64_t began_ms;
    bool *off;              /* was seen to be off since the beginning */
    bool *alive;            /* said to be off, and answers */
    uint64_t power_ms;      /* when switches were last asked; 0: never */
    uint64_t power_took_ms; /* in all */
};

/* Everything there is to ask: all addresses of some hosts. */
struct round {
    const struct config *config;
    const struct config_host **hosts; /* one for each call */
    char (*origins)[CTL_ORIGIN_MAX];
    struct ctl_call *calls;
    size_t n;
};

/* ---- asking -------------------------------------------------------------- */

static void
round_fini(struct round *r)
{
    for (size_t i = 0; i < r->n; i++)
        ctl_call_fini(&r->calls[i]);
    free(r->hosts);
    free(r->origins);
    free(r->calls);
    *r = (struct round){.config = NULL};
}

static void
add_calls(struct round *r, const struct config_host *h)
{
    const struct config *c = r->config;
    const struct config_host *at = ctl_health_of(c, h);

    for (size_t i = 0; i < at->naddresses; i++, r->n++) {
        r->hosts[r->n] = h;
        ctl_origin(c, at->addresses[i], r->origins[r->n],
                   sizeof r->origins[r->n]);
        r->calls[r->n] = (struct ctl_call){
            .origin = r->origins[r->n],
            .config = c,
            .method = "GET",
            .path = "/status",
            .timeout_ms = PICTURE_HOST_TIMEOUT_MS,
            .max_bytes = CTL_LARGE_REPLY_MAX,
        };
    }
}

static bool
is_alive(const struct inquiry *q, const struct config_host *h)
{
    return q->alive[h - q->gone.config->hosts];
}

static bool
is_asked(const struct inquiry *q, const struct config_host *h)
{
    return gone_asks(&q->gone, h, is_alive(q, h));
}

/* Asks the detour-health of the hosts whose words need it or, without words,
 * of those that are said to be off; ended with round_fini in any case. */
static int
round_ask(struct round *r, const struct inquiry *q,
          const struct gone_word *words)
{
    const struct config *c = q->gone.config;
    size_t most = c->health.at.naddresses;

    for (size_t i = 0; i < c->nhosts; i++)
        most += c->hosts[i].naddresses;
    *r = (struct round){
        .config = c,
        .hosts = calloc(most + 1, sizeof(const struct config_host *)),
        .origins = calloc(most + 1, sizeof *r->origins),
        .calls = calloc(most + 1, sizeof *r->calls),
    };
    if (!r->hosts || !r->origins || !r->calls)
        return -ENOMEM;
    for (size_t i = 0; i < c->nhosts; i++)
        if (words ? is_asked(q, &c->hosts[i]) && gone_needs_health(&words[i])
                  : gone_is(&q->gone, &c->hosts[i]))
            add_calls(r, &c->hosts[i]);
    return ctl_ask(r->calls, r->n);
}

/* What a host said at any of its addresses; else why not at the last. */
static struct gone_word
word_of(const struct round *r, const struct config_host *h, double after_s)
{
    struct gone_word w = {.peer = h, .error = "not asked", .after_s = after_s};

    for (size_t i = 0; i < r->n; i++) {
        const struct ctl_call *call = &r->calls[i];
        bool good = call->status == 200 && call->reply;

        if (r->hosts[i] != h)
            continue;
        if (!good && !w.status)
            w.error = call->error;
        /* an address may be another host's by mistake: rather the right one */
        if (good && (!w.status || field_is(call->reply, "host", h->name)))
            w.status = call->reply;
    }
    return w;
}

/* What a silent host held for the dead died with its power, so that nobody need
 * ask about it twice. */
static int
ask_power(struct inquiry *q, struct gone_word *words)
{
    const struct config *c = q->gone.config;
    const struct config_host **silent =
        calloc(c->nhosts + 1, sizeof(const struct config_host *));
    bool *off = calloc(c->nhosts + 1, sizeof *off);
    uint64_t began_ms = clock_ms();
    size_t n = 0;

    for (size_t i = 0; silent && off && i < c->nhosts; i++)
        if (!words[i].proxy && !words[i].status && !q->off[i] &&
            &c->hosts[i] != c->self && is_asked(q, &c->hosts[i]))
            silent[n++] = &c->hosts[i];
    if (n > 0)
        ctl_off_ask(q->ctl->off_if, silent, n, off);
    for (size_t i = 0; i < n; i++)
        q->off[silent[i] - c->hosts] = off[i];
    q->power_ms = clock_ms();
    q->power_took_ms += q->power_ms - began_ms;
    free(silent);
    free(off);
    return silent && off ? 0 : -ENOMEM;
}

/* The control socket needs no certificate, and every release answers there. */
static int
ask_own_proxy(const struct config *c, struct ctl_proxy *own)
{
    char path[PATH_MAX];
    struct ctl_call call = {
        .socket_path = path,
        .method = "GET",
        .path = "/status",
    };
    int err;

    snprintf(path, sizeof path, "%s/proxy.sock", c->rundir);
    err = ctl_ask(&call, 1);
    if (call.status == 200 && field_is(call.reply, "host", c->self->name))
        own->answer = json_incref(call.reply);
    field_print(own->error, sizeof own->error, "%s",
                call.status == 200 ? "it has another host name" : call.error);
    ctl_call_fini(&call);
    return err;
}

/* proxies has room for all hosts; *n becomes the number in use. */
static int
ask_proxies(const struct inquiry *q, struct ctl_proxy *proxies, size_t *n)
{
    const struct config *c = q->gone.config;
    const char **luns = calloc(c->nluns + 1, sizeof *luns);
    size_t nluns = 0;
    int err;

    if (!luns)
        return -ENOMEM;
    for (size_t i = 0; i < c->nluns; i++)
        if (gone_concerns(&q->gone, &c->luns[i]))
            luns[nluns++] = c->luns[i].name;
    for (size_t i = 0; i < c->nhosts; i++)
        if (&c->hosts[i] != c->self && !q->off[i] && is_asked(q, &c->hosts[i]))
            proxies[(*n)++].host = &c->hosts[i];
    err = ctl_proxies_ask(c, luns, nluns, proxies, *n);
    free(luns);
    if (err < 0 || !is_asked(q, c->self))
        return err;
    proxies[*n].host = c->self;
    return ask_own_proxy(c, &proxies[(*n)++]);
}

/* NULL: no memory. */
static json_t *
judge_answers(struct inquiry *q, struct gone_word *words)
{
    const struct config *c = q->gone.config;
    double after_s = (double)(clock_ms() - q->began_ms) / 1000;
    json_t *lines = NULL;
    struct round r;
    int err = round_ask(&r, q, words);

    for (size_t i = 0; err == 0 && i < c->nhosts; i++) {
        struct gone_word health = word_of(&r, &c->hosts[i], after_s);

        words[i].status = health.status;
        words[i].error = health.error;
        words[i].after_s = after_s;
    }
    if (err == 0 && q->ctl->off_if &&
        (!q->power_ms || clock_ms() - q->power_ms >= POWER_INTERVAL_MS))
        err = ask_power(q, words);
    for (size_t i = 0; i < c->nhosts; i++)
        words[i].off = q->off[i];
    if (err == 0)
        lines = gone_lines(&q->gone, words, c->nhosts);
    round_fini(&r);
    return lines;
}

static void
find_unreachable(struct inquiry *q, const struct ctl_proxy *proxies, size_t n)
{
    const struct config *c = q->gone.config;

    q->gone.nhosts = ctl_unreachable_hosts(c, proxies, n, q->hosts);
    for (size_t i = 0; i < c->nhosts; i++)
        if (q->off[i])
            q->hosts[q->gone.nhosts++] = &c->hosts[i];
}

/* NULL: no memory. */
static json_t *
ask_others(struct inquiry *q)
{
    const struct config *c = q->gone.config;
    struct gone_word *words = calloc(c->nhosts + 1, sizeof *words);
    struct ctl_proxy *proxies = calloc(c->nhosts + 1, sizeof *proxies);
    double after_s = (double)(clock_ms() - q->began_ms) / 1000;
    json_t *lines = NULL;
    size_t n = 0;

    if (q->gone.any)
        q->gone.nhosts = 0;
    if (words && proxies && ask_proxies(q, proxies, &n) == 0) {
        if (q->gone.any)
            find_unreachable(q, proxies, n);
        for (size_t i = 0; i < c->nhosts; i++)
            words[i] = (struct gone_word){.peer = &c->hosts[i],
                                          .proxy_after_s = after_s,
                                          .plain = !c->health.cert,
                                          .alive = q->alive[i]};
        for (size_t i = 0; i < n; i++) {
            struct gone_word *w = &words[proxies[i].host - c->hosts];

            w->proxy = proxies[i].answer;
            w->proxy_error = proxies[i].error;
        }
        lines = judge_answers(q, words);
    }
    for (size_t i = 0; i < n; i++)
        json_decref(proxies[i].answer);
    free(proxies);
    free(words);
    return lines;
}

/* ---- is it off? ---------------------------------------------------------- */

/* One that answers may have come back, and is no reason to wait for its own
 * writes: a warning.  But what the other dead ones had written it may hold.
 * Returns whether any is new. */
static bool
hear_living(const struct inquiry *q)
{
    const struct gone *g = &q->gone;
    bool news = false;
    struct round r;
    int err = round_ask(&r, q, NULL);

    for (size_t i = 0; err == 0 && i < g->nhosts; i++) {
        const struct config_host *h = g->hosts[i];
        struct gone_word w = word_of(&r, h, 0);
        bool *alive = &q->alive[h - g->config->hosts];
        const char *what = NULL;

        if (*alive)
            continue;
        if (field_is(w.status, "host", h->name))
            what = "detour-health";
        else if (ctl_off_listens(h))
            what = "proxy";
        if (what)
            fprintf(
                stderr,
                "detourctl: warning: the %s of %s answers: the result is valid "
                "only if that host was powered off and has restarted\n",
                what, h->name);
        *alive = what != NULL;
        news |= *alive;
    }
    round_fini(&r);
    return news;
}

/* ---- telling ------------------------------------------------------------- */

static void
print_names(const struct gone *g)
{
    if (g->any)
        fputs("a failed host", stdout);
    for (size_t i = 0; !g->any && i < g->nhosts; i++)
        printf("%s%s", i == 0 ? "" : ", ", g->hosts[i]->name);
    if (g->lun)
        printf(" on lun %s", g->lun);
    puts("");
}

/* What was found out of each. */
static void
print_lines(const struct gone *g, const json_t *lines)
{
    const json_t *line;
    size_t i;

    json_array_foreach(lines, i, line) {
        if (g->any && json_is_true(json_object_get(line, "clear")))
            continue;
        printf("peer %s, lun %s: ", field_text(line, "peer"),
               field_text(line, "lun"));
        if (json_is_true(json_object_get(line, "off")))
            puts("clear: it is powered off");
        else if (field_has(line, "unverified"))
            puts("clear, according to plain HTTP: upgrade that host to have "
                 "its answer authenticated");
        else if (json_is_true(json_object_get(line, "clear")))
            puts("clear");
        else
            printf("not clear: %s; %s\n", field_text(line, "reason"),
                   field_text(line, "advice"));
    }
}

static void
print_verdict(const struct gone *g, const json_t *lines)
{
    fputs(gone_clear(lines) ? "all clear: no other host holds writes of "
                            : "not clear: do not restart the VMs of ",
          stdout);
    print_names(g);
}

static json_t *
names(const struct gone *g, const bool *alive)
{
    json_t *array = json_array();

    for (size_t i = 0; i < g->nhosts; i++)
        if (!alive || alive[g->hosts[i] - g->config->hosts])
            json_array_append_new(array, json_string(g->hosts[i]->name));
    return array;
}

static int
print_json(const struct inquiry *q, json_t *lines)
{
    size_t format = q->ctl->follow ? JSON_COMPACT : JSON_INDENT(2);
    json_t *all =
        json_pack("{s:o, s:o, s:b, s:O}", "hosts", names(&q->gone, NULL),
                  "alive", names(&q->gone, q->alive), "clear",
                  (int)gone_clear(lines), "lines", lines);

    return ctl_dump(stdout, all, format);
}

/* While it is waited: what for, whenever that changes. */
static void
follow(const struct inquiry *q, const json_t *before, json_t *lines)
{
    if (!q->ctl->follow || gone_stale(lines) || json_equal(before, lines))
        return;
    if (q->ctl->json)
        print_json(q, lines);
    else
        print_lines(&q->gone, lines);
    fflush(stdout);
}

/* ---- the command --------------------------------------------------------- */

static bool
mistake(const char *what, const char *name)
{
    fprintf(stderr, "detourctl: gone: %s: %s\n", name, what);
    return false;
}

/* hosts has room for all that were named. */
static bool
understand(struct gone *g, const struct ctl *c,
           const struct config_host **hosts)
{
    bool concerned = c->any;

    g->config = c->config;
    g->hosts = hosts;
    g->lun = c->lun;
    g->any = c->any;
    for (int i = 0; i < c->nargs; i++) {
        const struct config_host *h = config_host(c->config, c->args[i]);

        if (!h)
            return mistake("no such host in the configuration", c->args[i]);
        if (h == c->config->self && c->json)
            puts("{\"error\": \"self\"}");
        if (h == c->config->self)
            return mistake(
                "it is this very host; run the command on another one",
                h->name);
        if (!gone_is(g, h))
            hosts[g->nhosts++] = h;
    }
    if (g->lun && !config_lun(c->config, g->lun))
        return mistake("no such LUN in the configuration", g->lun);
    for (size_t i = 0; i < c->config->nluns; i++)
        concerned |= gone_concerns(g, &c->config->luns[i]);
    return concerned ||
           mistake(g->lun ? "not a LUN of that host" : "that host has no LUN",
                   g->lun ? g->lun : c->args[0]);
}

/* Asks until it is clear, or there is no time left; NULL: no memory. */
static json_t *
ask_in_time(struct inquiry *q)
{
    uint64_t end_ms = q->began_ms + q->ctl->wait_s * (uint64_t)1000, now_ms;
    json_t *lines = NULL, *before = NULL;
    sigset_t ends;
    bool again, soon;

    ctl_hold_signals(&ends);
    do {
        json_decref(before);
        before = lines;
        lines = ask_others(q);
        if (!lines)
            break;
        ctl_scrub(lines);
        now_ms = clock_ms();
        again = !gone_clear(lines) &&
                (now_ms < end_ms ||
                 (gone_stale(lines) &&
                  now_ms < q->began_ms + FRESH_MS + q->power_took_ms));
        if (again)
            follow(q, before, lines);
        soon = again && !before && q->gone.any && gone_stale(lines);
        if (soon)
            usleep(ASK_SOON_US);
    } while (again && (soon || ctl_pause(&ends, ASK_INTERVAL_S)));
    json_decref(before);
    return lines;
}

static int
answer(struct inquiry *q)
{
    int result = CTL_CANNOT;
    json_t *lines;

    hear_living(q);
    lines = ask_in_time(q);
    /* they may have come back meanwhile */
    while (lines && q->ctl->wait_s && !q->gone.any && hear_living(q)) {
        json_decref(lines);
        lines = ask_in_time(q);
    }
    if (!lines) {
        fputs("detourctl: out of memory\n", stderr);
        return CTL_CANNOT;
    }
    if (!q->ctl->json) {
        print_lines(&q->gone, lines);
        print_verdict(&q->gone, lines);
    }
    if (!q->ctl->json || print_json(q, lines) == 0)
        result = gone_clear(lines) ? CTL_AS_WANTED : CTL_NOT_AS_WANTED;
    json_decref(lines);
    return result;
}

int
ctl_gone(struct ctl *c)
{
    const struct config_host *hosts[CONFIG_HOST_MAX];
    struct inquiry q = {.ctl = c, .hosts = hosts, .began_ms = clock_ms()};
    int result = CTL_CANNOT;

    /* A mistake in detour-health's files must not keep every VM from starting. */
    c->config = config_last_complete(
        c->any ? config_load_text : config_load_health, c->config_file, stderr);
    if (c->config) {
        q.off = calloc(c->config->nhosts, sizeof *q.off);
        q.alive = calloc(c->config->nhosts, sizeof *q.alive);
    }
    if (q.off && q.alive && understand(&q.gone, c, hosts))
        result = answer(&q);
    free(q.off);
    free(q.alive);
    return result;
}
