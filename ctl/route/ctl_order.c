/* SPDX-License-Identifier: BSD-3-Clause */
/* detourctl's commands that make processes act, and the check of the result. */
#include "ctl/base/commands.h"

#include <stdio.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/printable.h"
#include "ctl/route/ctl_stranded.h"
#include "ctl/system/text.h"
#include "ctl/base/ctl_unreachable.h"
#include "health/judge/judge.h"
#include "health/judge/fields.h"
#include "health/judge/names.h"
#include "health/judge/outlook.h"

/* One router ends, and another begins. */
#define RELOAD_MS 9000
/* For the result of a command; a route change may have to fence. */
#define OUTCOME_MS 10000
#define POLL_MS    50
/* By then, what hosts report about each other includes the drain. */
#define NEWS_S 2
/* By then, a host without a route has reconnected after an undrain. */
#define RECONNECT_S 10
/* For the proxy's first answer: a busy host may delay it, but a dead proxy must
 * not hold up a shutdown.  The unit's watchdog allows as much. */
#define FIRST_ANSWER_MS 15000

/* Has the process with this status done it?  Either way *text is its state. */
typedef bool outcome(const struct ctl *c, const json_t *status, char **text);

/* ---- outcomes ------------------------------------------------------------ */

static bool
is_redirected(const struct ctl *c, const json_t *status, char **text)
{
    const json_t *route = json_object_get(status, "route");
    const char *peer = field_text(route, "peer");

    if (field_is(route, "phase", "redirected") && field_true(route, "manual") &&
        (!c->host || strcmp(c->host, peer) == 0)) {
        *text = text_format("redirected through %s", peer);
        if (c->for_s)
            text_append(text, "; this ends by itself in %u s", c->for_s);
        return true;
    }
    *text =
        text_format("the redirect has not happened; the route is %s%s%s: "
                    "see detourctl peers",
                    field_text(route, "phase"), *peer ? " through " : "", peer);
    return false;
}

static bool
has_returned(const struct ctl *c, const json_t *status, char **text)
{
    const json_t *route = json_object_get(status, "route");
    bool free = !field_true(route, "manual") && !field_true(route, "latched");
    bool local = field_is(route, "phase", "local");

    (void)c;
    if (free && local)
        *text = text_format("on the local paths");
    else if (free && !outlook_has_paths(status))
        *text = text_format("still %s: all paths are down. Failback is "
                            "automatic once they work.",
                            field_text(route, "phase"));
    else
        *text = text_format("has not failed back; the route is %s: see "
                            "detourctl status --long",
                            field_text(route, "phase"));
    return free && (local || !outlook_has_paths(status));
}

static bool
is_cleared(const struct ctl *c, const json_t *status, char **text)
{
    bool waits = text_has(
        json_object_get(json_object_get(status, "route"), "suspects"), c->host);

    *text = text_format("%s for writes of %s",
                        waits ? "still waits" : "does not wait", c->host);
    return !waits;
}

static bool
has_resumed(const struct ctl *c, const json_t *status, char **text)
{
    bool waits = field_true(status, "flushes_suspended");

    (void)c;
    *text = text_format(waits ? "the array has lost writes again"
                              : "flushes do not wait");
    return !waits;
}

static bool
is_reloaded(const struct ctl *c, const json_t *status, char **text)
{
    (void)c;
    (void)status; /* the plugin replies when it is done */
    *text = text_format("the configuration is applied");
    return true;
}

static bool
all_drain(const struct ctl *c, const json_t *status, bool on)
{
    JSON_EACH(lun, json_object_get(status, "luns"))
        if ((!c->lun || field_is(lun, "lun", c->lun)) &&
            field_true(lun, "draining") != on)
            return false;
    return true;
}

static bool
is_drained(const struct ctl *c, const json_t *status, char **text)
{
    json_auto_t *hosts = judge_carried(status, c->lun);
    bool done = all_drain(c, status, true) && json_array_size(hosts) == 0;
    char names[NAMES_TEXT_MAX];

    *text = done
                ? text_format("drained; no peer's I/O passes through this host")
                : text_format("not drained yet; it carries the I/O of %s",
                              names_print(hosts, names));
    return done;
}

static bool
is_undrained(const struct ctl *c, const json_t *status, char **text)
{
    bool done = all_drain(c, status, false);

    *text = text_format(done ? "accepts peers again" : "is still draining");
    return done;
}

/* ---- sending ------------------------------------------------------------- */

/* A process that did not answer a moment ago is asked too: it may have been
 * busy. */
static int
post(struct ctl *c, const char *path, json_t *body)
{
    for (size_t i = 0; i < c->n; i++) {
        ctl_call_fini(&c->calls[i]);
        c->calls[i].method = "POST";
        c->calls[i].path = path;
        c->calls[i].body = body;
    }
    return ctl_ask(c->calls, c->n);
}

/* Returns the process's state.  A call without its outcome becomes a failure. */
static char *
await(const struct ctl *c, struct ctl_call *call, outcome *is_done,
      uint64_t end_ms)
{
    while (call->status == 200) {
        struct ctl_call ask = {.socket_path = call->socket_path};
        TEXT *text = NULL;
        bool done = ctl_ask(&ask, 1) == 0 && ask.status == 200 &&
                    is_done(c, ask.reply, &text);

        ctl_call_fini(&ask);
        if (done)
            return text_format("%s", text);
        if (clock_ms() >= end_ms) {
            call->status = 409;
            field_print(call->error, sizeof call->error, "%s",
                        text ? text : ask.error);
        }
        usleep(POLL_MS * 1000);
    }
    return text_format("%s", call->error);
}

/* Returns a line for each process. */
static json_t *
order(struct ctl *c, const char *path, json_t *body, outcome *is_done)
{
    json_t *lines = post(c, path, body) == 0 ? json_array() : NULL;
    uint64_t end_ms = clock_ms() + OUTCOME_MS;

    for (size_t i = 0; lines && i < c->n; i++) {
        const char *name = basename(c->calls[i].socket_path);
        TEXT *text = await(c, &c->calls[i], is_done, end_ms);

        printable_make(text);
        text_add(lines, "%.*s: %s", (int)(strlen(name) - strlen(".sock")), name,
                 text);
    }
    return lines;
}

static int
report(const struct ctl *c, const json_t *lines)
{
    TEXT_EACH(line, c->json ? NULL : lines)
        puts(line);
    return lines ? ctl_conclude(c) : CTL_CANNOT;
}

static int
run(struct ctl *c, const char *path, json_t *body, outcome *is_done)
{
    bool proxy = is_done == is_undrained;
    json_auto_t *lines = NULL;

    if (ctl_gather(c, !proxy, proxy) < 0)
        return CTL_CANNOT;
    if (c->n == 0)
        return ctl_none_found(c, proxy ? "proxy" : "plugin");
    for (size_t i = 0; is_done == is_reloaded && i < c->n; i++)
        c->calls[i].timeout_ms = RELOAD_MS;
    lines = order(c, path, body, is_done);
    return report(c, lines);
}

/* ---- commands ------------------------------------------------------------ */

int
ctl_order_redirect(struct ctl *c)
{
    json_auto_t *body = json_pack("{s:s*, s:o*}", "peer", c->host, "for_s",
                                  c->for_s ? json_integer(c->for_s) : NULL);

    return run(c, "/redirect", body, is_redirected);
}

int
ctl_order_confirm_dead(struct ctl *c)
{
    json_auto_t *body = json_pack("{s:s}", "host", c->host);
    const struct config_host *h =
        c->config ? config_host(c->config, c->host) : NULL;

    if (h && h != c->config->self && ctl_unreachable_accepts(c->config, h))
        fprintf(stderr,
                "detourctl: warning: %s accepts connections: unless it has "
                "restarted, its writes can still destroy data\n",
                h->name);
    return run(c, "/confirm-dead", body, is_cleared);
}

int
ctl_order_confirm_loss(struct ctl *c)
{
    return run(c, "/confirm-loss", NULL, has_resumed);
}

int
ctl_order_return(struct ctl *c)
{
    return run(c, "/return", NULL, has_returned);
}

int
ctl_order_reload(struct ctl *c)
{
    return run(c, "/reload", NULL, is_reloaded);
}

int
ctl_order_undrain(struct ctl *c)
{
    json_auto_t *body = json_pack("{s:s*}", "lun", c->lun);

    return run(c, "/undrain", body, is_undrained);
}

/* Returns whether the drain must not be: the proxy's call then says why. */
static bool
refuses(struct ctl *c, const json_t *proxy, json_t *silent, json_t *lines)
{
    json_auto_t *hosts = ctl_stranded(c, proxy, silent);
    struct ctl_call *call = &c->calls[0];
    char names[NAMES_TEXT_MAX];

    if (json_array_size(hosts) == 0)
        return false;
    names_print(hosts, names);
    printable_make(names);
    if (c->force) {
        fprintf(stderr,
                "detourctl: warning: the VMs of %s stall: they have no other "
                "route\n",
                names);
        return false;
    }
    call->status = 409;
    field_print(call->error, sizeof call->error,
                "not drained: the VMs of %s would stall, because they have no "
                "other route. Restore the paths there or another peer, migrate "
                "the VMs, or use --force.",
                names);
    json_array_clear(lines);
    text_add(lines, "proxy: %s", call->error);
    return true;
}

enum attempt {
    ATTEMPT_FINAL,
    ATTEMPT_UNANSWERED,
    ATTEMPT_REFUSED,
    ATTEMPT_UNDONE,
};

/* Two hosts that drain at once each count on the other.  So the question is
 * asked again afterwards, and the drain is undone if the answer has changed. */
static enum attempt
try_drain(struct ctl *c, json_t *body, json_t **lines)
{
    json_auto_t *silent = json_array();
    json_auto_t *before = json_incref(c->calls[0].reply);
    json_auto_t *carried = judge_carried(before, c->lun);
    struct ctl_call undo = {.socket_path = c->calls[0].socket_path,
                            .method = "POST",
                            .path = "/undrain",
                            .body = body};

    if (c->calls[0].status != 200 && !c->force) {
        text_add(*lines, "proxy: not drained: %s", c->calls[0].error);
        return ATTEMPT_UNANSWERED;
    }
    if (refuses(c, before, silent, *lines))
        return ATTEMPT_REFUSED;
    ctl_hold_signals();
    json_decref(*lines);
    *lines = order(c, "/drain", body, is_drained);
    if (!*lines || c->force || json_array_size(carried) == 0)
        return ATTEMPT_FINAL;
    ctl_pause(NEWS_S);
    if (!refuses(c, before, silent, *lines))
        return ATTEMPT_FINAL;
    ctl_ask(&undo, 1);
    ctl_call_fini(&undo);
    return ATTEMPT_UNDONE;
}

int
ctl_order_drain(struct ctl *c)
{
    json_auto_t *body = json_pack("{s:s*}", "lun", c->lun);
    uint64_t end_ms = clock_ms() + (uint64_t)c->wait_s * 1000;
    uint64_t answer_by_ms = clock_ms() + FIRST_ANSWER_MS;
    bool has_answered = false;

    for (;;) {
        json_auto_t *lines = json_array();
        enum attempt result;

        ctl_stranded_extend_stop(c);
        if (ctl_gather(c, false, true) < 0)
            return CTL_CANNOT;
        if (c->n == 0)
            return ctl_none_found(c, "proxy");
        result = try_drain(c, body, &lines);
        if (result == ATTEMPT_FINAL || clock_ms() >= end_ms)
            return report(c, lines);
        if (!has_answered && result != ATTEMPT_UNANSWERED) {
            has_answered = true;
            fprintf(stderr, "detourctl: waiting up to %u s: %s\n", c->wait_s,
                    c->calls[0].error);
        }
        if (!has_answered && clock_ms() >= answer_by_ms)
            return report(c, lines);
        ctl_hold_signals();
        if (!ctl_pause(result == ATTEMPT_UNDONE ? RECONNECT_S : NEWS_S))
            return report(c, lines);
    }
}
