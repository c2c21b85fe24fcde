/* SPDX-License-Identifier: BSD-3-Clause */
/* detourctl drill: fail over through each standby peer, with a real fence.
 *
 * A fence hits every process of the host.  So the LUN's plugins leave the local
 * paths one by one, and only the last one asks for the fence.  Each order
 * expires, so the host fails back even if this command is killed. */
#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/printable.h"
#include "common/scoped.h"
#include "ctl/base/commands.h"
#include "ctl/base/ctl_routes.h"
#include "ctl/check/check.h"
#include "ctl/route/drill_peers.h"
#include "ctl/system/text.h"
#include "health/judge/fields.h"
#include "health/judge/judge.h"
#include "lun/disk/quirk.h"
#include "lun/disk/sg.h"

#define ORDER_S    30 /* until a plugin fails back by itself */
#define FAILOVER_S 20 /* for all plugins together */
#define STAY_S     2  /* at the peer */
#define FAILBACK_S 60
#define NEWS_S     10 /* until all hosts have noticed the last failback */
#define POLL_MS    200

struct drill {
    struct ctl *c;
    const struct config_lun *lun;
    bool fences, interrupted;
    json_t *steps;
    char error[1200];  /* the first one; or "" */
    double wait_ms;    /* the longest of all rounds */
    double writes;     /* of VMs, in all rounds */
    json_t *unwritten; /* the peers that have carried none */
    int lock;          /* of drill_peers_take_turn */

    /* of the present round */
    const char *peer;
    json_t *before;    /* by socket: the status at its beginning */
    const char *moves; /* the socket of the plugin that got the last order */
};

/* Returns NULL, or a new text that says what is missing. */
typedef char *condition(const struct drill *d);

#define EACH_PLUGIN(call, d)                                                   \
    for (const struct ctl_call *(call) = (d)->c->calls;                        \
         (call) < (d)->c->calls + (d)->c->n; (call)++)                         \
        if (!text_ends((call)->socket_path, "/proxy.sock"))

static const json_t *
now(const struct ctl_call *call, const char *key)
{
    return json_object_get(call->reply, key);
}

static const json_t *
before(const struct drill *d, const struct ctl_call *call, const char *key)
{
    return json_object_get(json_object_get(d->before, call->socket_path), key);
}

/* How much a counter has grown in this round, over all plugins. */
static double
growth(const struct drill *d, const char *key, const char *counter)
{
    double sum = 0;

    EACH_PLUGIN(p, d)
        sum += field_number(now(p, key), counter, 0) -
               field_number(before(d, p, key), counter, 0);
    return sum;
}

static double
redirected_writes(const json_t *latency)
{
    JSON_EACH(one, latency)
        if (field_is(one, "route", "redirected") &&
            field_is(one, "operation", "write"))
            return field_number(one, "count", 0);
    return 0;
}

/* A part of the LUN's lun_status, in the status of a plugin or the proxy. */
static const json_t *
of_lun(const struct drill *d, const json_t *status, const char *key)
{
    const json_t *share =
        field_find(json_object_get(status, "luns"), "lun", d->lun->name);

    return json_object_get(
        json_object_get(share ? share : status, "lun_status"), key);
}

static bool
fail(struct drill *d, const char *why)
{
    if (!d->error[0])
        field_print(d->error, sizeof d->error, "%s", why);
    printable_make(d->error);
    return false;
}

static void TEXT_FORMAT(3)
    step(struct drill *d, const char *name, const char *fmt, ...)
{
    char text[400];
    va_list ap;

    va_start(ap, fmt);
    vsnprintf(text, sizeof text, fmt, ap);
    va_end(ap);
    json_array_append_new(d->steps, json_pack("{ss ss ss}", "peer", d->peer,
                                              "step", name, "text", text));
    if (!d->c->json)
        printf("%s: %s\n", d->peer, text);
    fflush(stdout);
}

/* ---- conditions ---------------------------------------------------------- */

/* A fence would interrupt the peers that this host carries. */
static char *
carries_nobody(const struct drill *d)
{
    for (size_t i = 0; i < d->c->n; i++) {
        json_auto_t *hosts = judge_carried(d->c->calls[i].reply, d->lun->name);

        if (json_array_size(hosts) > 0)
            return text_format("this host carries the I/O of %s",
                               text_at(hosts, 0));
    }
    return NULL;
}

static char *
host_is_healthy(const struct drill *d)
{
    json_auto_t *all = text_need(ctl_diagnose(d->c, d->c->config));

    if (!judge_as_wanted(json_object_get(all, "checks"), d->lun->name))
        return text_format("this host is not healthy: see detourctl status");
    EACH_PLUGIN(p, d) {
        const json_t *peers = now(p, "peers");

        if (field_count(peers, "state", "ready") <
            MIN(json_array_size(peers), d->lun->standby_peers))
            return text_format("a peer is not ready: see detourctl peers");
    }
    return NULL;
}

/* The fence would fail the writes of a VM that bypasses detour.  With the other
 * faults of the setup, a drill could pass although a real failover would not. */
static char *
setup_is_sound(const struct drill *d)
{
    json_auto_t *all = text_need(ctl_diagnose(d->c, d->c->config));

    JSON_EACH(check, json_object_get(all, "checks"))
        if (field_is(check, "aspect", "setup") &&
            !field_is(check, "status", "pass") &&
            !field_is(check, "value", CHECK_OTHER_LUN) &&
            (!field_has(check, "lun") || field_is(check, "lun", d->lun->name)))
            return text_format("detourctl status reports a setup fault: %s",
                               field_text(check, "reason"));
    return NULL;
}

static bool
is_healthy(const json_t *routes)
{
    JSON_EACH(plugin, json_object_get(routes, "plugins"))
        if (!field_is(json_object_get(plugin, "route"), "phase", "local") ||
            !field_is(judge_verdict(plugin), "state", "good"))
            return false;
    return field_number(routes, "silent", 0) == 0;
}

/* drill_peers_take_turn refuses if a host does not respond at all. */
static char *
cluster_is_healthy(const struct drill *d)
{
    json_auto_t *hosts = ctl_routes_of_lun(d->c->config, d->lun);
    const char *host;
    json_t *routes;

    json_object_foreach(hosts, host, routes)
        if (!is_healthy(routes))
            return text_format("host %s is not healthy: see detourctl cluster",
                               host);
    return NULL;
}

static char *
may_begin(const struct drill *d)
{
    char *why = carries_nobody(d);

    why = why ? why : setup_is_sound(d);
    why = why ? why : host_is_healthy(d);
    return why ? why : cluster_is_healthy(d);
}

static char *
has_moved(const struct drill *d)
{
    EACH_PLUGIN(p, d)
        if (strcmp(p->socket_path, d->moves) == 0 &&
            field_number(now(p, "drill"), "count", 0) >
                field_number(before(d, p, "drill"), "count", 0))
            return NULL;
    return text_format("the failover took more than %d s", FAILOVER_S);
}

/* A session that broke and was opened again counts as a failure too.  "drill" is
 * the fixed word that a plugin gives as the reason for a drill's route. */
static char *
peer_serves(const struct drill *d)
{
    EACH_PLUGIN(p, d) {
        const json_t *route = now(p, "route");

        if (field_has(now(p, "drill"), "error"))
            return text_format("I/O through %s failed: %s", d->peer,
                               field_text(now(p, "drill"), "error"));
        if (!field_is(route, "phase", "redirected") ||
            !field_is(route, "reason", "drill"))
            return text_format("the route through %s did not last: %s", d->peer,
                               route ? field_text(route, "reason") : p->error);
    }
    return NULL;
}

static char *
is_local(const struct drill *d)
{
    EACH_PLUGIN(p, d)
        if (!field_is(now(p, "route"), "phase", "local"))
            return text_format("no failback: see detourctl status");
    return NULL;
}

/* A process that shows its old key has not noticed the fence yet.  The next
 * peer would find a key missing, and reset the LUN. */
static char *
has_new_keys(const struct drill *d)
{
    for (size_t i = 0; d->fences && i < d->c->n; i++) {
        const struct ctl_call *p = &d->c->calls[i];
        const json_t *is = of_lun(d, p->reply, "registration");
        const json_t *was = of_lun(
            d, json_object_get(d->before, p->socket_path), "registration");

        if (field_has(was, "key") &&
            (!field_is(is, "state", "registered") ||
             field_is(is, "key", field_text(was, "key"))))
            return text_format("this host has not registered a new key");
    }
    return NULL;
}

static char *
has_recovered(const struct drill *d)
{
    EACH_PLUGIN(p, d)
        if (json_equal(now(p, "incident"), before(d, p, "incident")))
            return text_format("requests still wait: see detourctl status");
    return host_is_healthy(d);
}

/* ---- one round ----------------------------------------------------------- */

static bool
rest(struct drill *d, unsigned ms)
{
    struct timespec span = clock_timespec(ms);

    d->interrupted |= sigtimedwait(ctl_hold_signals(), NULL, &span) >= 0;
    return !d->interrupted || fail(d, "interrupted");
}

static uint64_t
in_s(unsigned seconds)
{
    return clock_ms() + UINT64_C(1000) * seconds;
}

static bool
await(struct drill *d, condition *lacks, uint64_t end_ms)
{
    do {
        TEXT *why = ctl_gather(d->c, true, true) < 0
                        ? text_format("cannot query the processes")
                        : lacks(d);

        if (!why)
            return true;
        if (clock_ms() >= end_ms)
            return fail(d, why);
    } while (rest(d, POLL_MS));
    return false;
}

static bool
post(struct drill *d, const char *socket, const char *path, json_t *body)
{
    struct ctl_call call = {
        .socket_path = socket, .method = "POST", .path = path, .body = body};
    bool done = ctl_ask(&call, 1) == 0 && call.status == 200;

    if (!done)
        fail(d, call.error[0] ? call.error : "cannot reach the plugin");
    ctl_call_fini(&call);
    return done;
}

static bool
fail_over(struct drill *d, const json_t *plugins)
{
    uint64_t end_ms = in_s(FAILOVER_S);

    TEXT_EACH(socket, plugins) {
        bool last = socket_i + 1 == json_array_size(plugins);
        json_auto_t *body =
            json_pack("{ss si sb sb}", "peer", d->peer, "for_s", ORDER_S,
                      "drill", true, "fence", last && d->fences);

        d->moves = socket;
        if (!await(d, carries_nobody, 0) ||
            !post(d, socket, "/redirect", body) || !await(d, has_moved, end_ms))
            return false;
        EACH_PLUGIN(p, d)
            if (strcmp(p->socket_path, socket) == 0 &&
                field_has(now(p, "drill"), "error"))
                return fail(d, field_text(now(p, "drill"), "error"));
    }
    step(d, "failover",
         d->fences ? "fenced this host and took over"
                   : "took over; this LUN is not fenced");
    return true;
}

static void
stay(struct drill *d)
{
    double answered = growth(d, "queue", "answered"), writes = 0;

    if (!rest(d, STAY_S * 1000) || !await(d, peer_serves, 0))
        return;
    EACH_PLUGIN(p, d)
        writes += redirected_writes(now(p, "latency")) -
                  redirected_writes(before(d, p, "latency"));
    d->writes += writes;
    if (writes == 0)
        text_add(d->unwritten, "%s", d->peer);
    step(d, "io", "carried %.0f requests",
         growth(d, "queue", "answered") - answered);
    /* A failback that has to wait for the key may fail, and raise the hold-down. */
    await(d, has_new_keys, in_s(FAILBACK_S));
}

/* Quiet VMs would not show this fault, and busy ones need not meet it. */
static bool
peer_may_write(struct drill *d)
{
    TEXT *why = text_format(
        "the array refuses the writes of %s: check that host's mapping",
        d->peer);

    return d->lun->readonly ||
           drill_peers_test_write(d->c->config, d->lun, d->peer) != -EROFS ||
           fail(d, why);
}

static bool
run_round(struct drill *d)
{
    json_auto_t *plugins = json_array();
    double wait_ms = 0;

    for (size_t i = 0; i < d->c->n; i++)
        json_object_set(d->before, d->c->calls[i].socket_path,
                        d->c->calls[i].reply);
    EACH_PLUGIN(p, d)
        text_add(plugins, "%s", p->socket_path);
    if (fail_over(d, plugins))
        stay(d);
    TEXT_EACH(socket, plugins)
        post(d, socket, "/return", NULL);
    if (!await(d, is_local, in_s(FAILBACK_S)) || d->error[0] ||
        !await(d, has_recovered, in_s(FAILBACK_S)))
        return false;
    EACH_PLUGIN(p, d)
        if (field_has(now(p, "drill"), "error"))
            return fail(d, field_text(now(p, "drill"), "error"));
    EACH_PLUGIN(p, d)
        wait_ms = MAX(wait_ms,
                      field_number(now(p, "incident"), "longest_wait_ms", 0));
    d->wait_ms = MAX(d->wait_ms, wait_ms);
    step(d, "failback", "failed back; longest wait %.2f s", wait_ms / 1000);
    return growth(d, "errors", "count") == 0 ||
           fail(d, "a VM got an I/O error");
}

/* ---- the command --------------------------------------------------------- */

/* Is each fence known to need a LUN RESET?  quirk_plain_only means tgt, which has no
 * PREEMPT AND ABORT. */
static bool
fence_resets(const struct drill *d, const json_t *plugin)
{
    const json_t *a = of_lun(d, plugin, "array");
    const char *id = json_string_value(of_lun(d, plugin, "id"));
    uint8_t inquiry[SG_INQUIRY_LEN + 1];

    if (!config_lun_is_kernel(d->lun))
        return true;
    snprintf((char *)inquiry, sizeof inquiry, "%8s%-8.8s%-16.16s%-4.4s", "",
             field_text(a, "vendor"), field_text(a, "product"),
             field_text(a, "revision"));
    SCOPED_FD fd = open(d->lun->device, O_RDONLY | O_NONBLOCK | O_CLOEXEC);

    if (fd >= 0)
        sg_inquire(fd, inquiry); /* NVMe has neither that nor resets */
    return quirk_plain_only(inquiry, SG_INQUIRY_LEN) ||
           quirk_partial_abort(inquiry, SG_INQUIRY_LEN, id ? id : "",
                               d->c->config->statedir);
}

static bool
plan(struct drill *d, json_t *peers)
{
    const json_t *plugin = NULL, *reservation;
    const char *named = d->c->host;
    TEXT *rival = NULL;

    if (!await(d, may_begin, 0))
        return false;
    EACH_PLUGIN(p, d)
        plugin = p->reply;
    if (!plugin)
        return fail(d, "no plugin serves the LUN on this host");
    JSON_EACH(peer, json_object_get(plugin, "peers"))
        if (field_is(peer, "state", "ready") &&
            (!named || field_is(peer, "host", named)) &&
            config_host(d->c->config, field_text(peer, "host")))
            text_add(peers, "%s", field_text(peer, "host"));
    if (json_array_size(peers) == 0)
        return fail(d, named
                           ? "that host is no standby peer: see detourctl peers"
                           : "the LUN has no peer");
    reservation = of_lun(d, plugin, "reservation");
    if (field_is(reservation, "state", "pending"))
        return fail(d, "the LUN is not reserved yet");
    if ((rival = drill_peers_take_turn(d->c->config, d->lun, &d->lock)))
        return fail(d, rival);
    d->fences = field_is(reservation, "state", "reserved");
    if (d->c->dry_run || !d->fences || !fence_resets(d, plugin))
        return true;
    fputs("On this LUN each fence needs a LUN RESET, which can pause the VMs "
          "of all hosts for 30 s or more.\n",
          stderr);
    return ctl_confirm(d->c, "Run the drill?", "run the drill") ||
           fail(d, "the LUN RESET was not confirmed");
}

static void
print_pass(const struct drill *d)
{
    TEXT *peers = text_join(d->unwritten, SIZE_MAX);

    printf("%s: drill passed; the VMs' longest wait was %.2f s", d->lun->name,
           d->wait_ms / 1000);
    if (*peers)
        printf("; not tested: writing data through %s, because no VM wrote",
               peers);
    putchar('\n');
}

int
ctl_drill(struct ctl *c)
{
    static const char *const results[] = {[CTL_AS_WANTED] = "passed",
                                          [CTL_NOT_AS_WANTED] = "failed",
                                          [CTL_CANNOT] = "refused"};
    json_auto_t *steps = json_array(), *peers = json_array();
    json_auto_t *statuses = json_object(), *unwritten = json_array();
    struct drill d = {.c = c,
                      .steps = steps,
                      .before = statuses,
                      .unwritten = unwritten,
                      .lock = -1};
    int result = CTL_CANNOT;
    bool is_only_planned = false;

    c->config = config_load_text(c->config_file, stderr);
    if (!c->config)
        return CTL_CANNOT;
    c->rundir = text_format("%s", c->config->rundir);
    c->without_health = true;
    d.lun = config_lun(c->config, c->lun);
    if (!d.lun)
        return ctl_fail(c, "%s has no LUN %s", c->config_file, c->lun);
    if (plan(&d, peers)) {
        is_only_planned = c->dry_run;
        for (size_t i = 0; !is_only_planned && (d.peer = text_at(peers, i));
             i++)
            if (!rest(&d, 0) || !peer_may_write(&d) ||
                !await(&d, may_begin, in_s(NEWS_S)) || !run_round(&d))
                break;
        result = d.error[0] ? CTL_NOT_AS_WANTED : CTL_AS_WANTED;
    }
    scoped_fd_end(&d.lock);
    if (c->json)
        ctl_dump(
            stdout,
            json_pack("{ss ss ss? sb so? sO sI sO}", "lun", c->lun, "result",
                      is_only_planned ? "possible" : results[result], "reason",
                      d.error[0] ? d.error : NULL, "fence", d.fences,
                      "longest_wait_ms",
                      d.error[0] ? NULL : json_integer((json_int_t)d.wait_ms),
                      "steps", steps, "writes", (json_int_t)d.writes,
                      "peers_without_writes", unwritten),
            JSON_INDENT(2));
    else if (d.error[0])
        printf("%s: drill %s: %s\n", c->lun, results[result], d.error);
    else if (is_only_planned)
        printf("%s: a drill is possible; nothing was changed\n", c->lun);
    else
        print_pass(&d);
    return result;
}
