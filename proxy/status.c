/* SPDX-License-Identifier: BSD-3-Clause */
/* What the proxy answers on its control socket.
 *
 * Enters from the control socket's and the connections' threads; takes the
 * shares' locks, never while the device is touched.
 */
#include "proxy/status.h"

#include <errno.h>
#include <limits.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "common/file/ballast.h"
#include "common/file/forced.h"
#include "common/clock.h"
#include "common/link/export.h"
#include "common/log.h"
#include "common/control/restarts.h"
#include "common/control/shutdown.h"
#include "lun/keys/pending.h"
#include "lun/paths/report.h"
#include "proxy/routes.h"
#include "proxy/share/share_drill.h"
#include "proxy/share/share_fence.h"
#include "proxy/share/share_size.h"

/* A host without a key is not calm, and sends a heartbeat each second. */
constexpr uint64_t ABSENT_MS = 3000;

/* ---- out of memory ------------------------------------------------------- */

static json_malloc_t allocate;
static atomic_uint failed_allocations;

static void *
allocate_and_count(size_t size)
{
    void *p = allocate(size);

    if (!p)
        failed_allocations++;
    return p;
}

void
status_init(void)
{
    json_free_t release;

    json_get_alloc_funcs(&allocate, &release);
    json_set_alloc_funcs(allocate_and_count, release);
}

/* text becomes empty if the answer does not fit, or may lack a part.
 *
 * failed:  failed_allocations before the answer was begun
 * returns: the length that it would take */
static size_t
print_answer(const json_t *answer, unsigned failed, char *text)
{
    size_t len = json_dumpb(answer, text, EXPORT_NAME_MAX,
                            JSON_COMPACT | JSON_REAL_PRECISION(7));

    text[len <= EXPORT_NAME_MAX && failed == failed_allocations ? len : 0] =
        '\0';
    return len;
}

/* ---- the answers --------------------------------------------------------- */

static json_t *
member(const struct session_member *m, uint64_t now_ms)
{
    return json_pack("{s:s, s:o, s:I, s:I, s:I, s:I}", "address", m->address,
                     "age_s", report_age(m->since_ms, now_ms), "inflight",
                     (json_int_t)atomic_load(&m->inflight), "requests",
                     (json_int_t)atomic_load(&m->requests), "bytes_read",
                     (json_int_t)atomic_load(&m->bytes_read), "bytes_written",
                     (json_int_t)atomic_load(&m->bytes_written));
}

static void
add_session(void *opaque, const struct session *x)
{
    json_t *members = json_array(), *generation = json_null();
    json_t *client = x->of ? report_text(x->of->client) : json_null();
    uint64_t now_ms = clock_ms();

    for (const struct session_member *m = x->members; m; m = m->next)
        json_array_append_new(members, member(m, now_ms));
    if (x->of)
        generation = json_integer((json_int_t)x->generation);
    json_array_append_new(
        opaque,
        json_pack("{s:s, s:o, s:o, s:o, s:I, s:o, s:f}", "host", x->host,
                  "client", client, "generation", generation, "age_s",
                  report_age(x->since_ms, now_ms), "unfinished_writes",
                  (json_int_t)lun_tally_count(x->tally), "connections", members,
                  "silent_s", session_silent_ms(x) / 1000.0));
}

static void
add_work(void *opaque, const struct session_client *c,
         const struct session_work *w)
{
    json_t *client = c->client[0] ? report_text(c->client) : json_null();

    json_array_append_new(
        opaque, json_pack("{s:s, s:o, s:I, s:I, s:I}", "host", c->host,
                          "client", client, "requests", (json_int_t)w->requests,
                          "bytes_read", (json_int_t)w->bytes_read,
                          "bytes_written", (json_int_t)w->bytes_written));
}

/* returns: NULL if there are none */
static json_t *
absent(const struct server *s, const struct config_lun *l, uint64_t keyless)
{
    json_t *hosts = NULL;

    for (size_t i = 0; i < l->nhosts; i++) {
        const struct config_host *h = l->hosts[i];
        uint64_t heard_ms = s->heard_ms[h - s->config->hosts];

        if (!(keyless >> i & 1) || h == s->config->self ||
            (heard_ms && clock_ms() < heard_ms + ABSENT_MS))
            continue;
        hosts = hosts ?: json_object();
        json_object_set_new(hosts, h->name, json_true());
    }
    return hosts;
}

/* returns: one peer that detourctl gone --force has overridden, or NULL */
static json_t *
forced(const struct config *c, const struct config_lun *l)
{
    char path[PATH_MAX];
    struct stat st;

    for (size_t i = 0; i < l->nhosts; i++) {
        snprintf(path, sizeof path, FORCED_PATH, c->rundir, l->name,
                 l->hosts[i]->name);
        if (forced_is_valid(path, &st))
            return json_string(l->hosts[i]->name);
    }
    return NULL;
}

static json_t *
share(const struct server *server, struct share *s)
{
    json_t *sessions = json_array(), *clients = json_array();
    struct lun_status lun = {0};
    struct share_status st;

    share_get_status(s, &st);
    share_each_session(s, add_session, sessions);
    share_each_work(s, add_work, clients);
    if (st.open)
        lun_get_status(share_lun(s), &lun);
    return json_pack(
        "{s:s, s:s, s:o, s:o, s:b, s:b, s:b, s:b, s:I, s:I, s:o, s:o, s:o,"
        " s:f, s:o*, s:b, s:o*, s:o*, s:o*}",
        "lun", share_config(s)->name, "state", serve_state_name(st.serve.state),
        "reason", report_text(st.serve.reason), "since_s",
        report_age(st.serve.since_ms, clock_ms()), "draining", (int)st.drain,
        "settled", (int)st.serve.settled, "inherited", (int)st.inherited,
        "unfenced", lun.spoiled || st.rebooted, "fences", (json_int_t)st.fences,
        "fences_failed", (json_int_t)st.fences_failed, "lun_status",
        st.open ? report_lun(share_lun(s), &st.monitor) : json_null(),
        "sessions", sessions, "clients", clients, "idle_s",
        (double)st.idle_ms / 1000, "start_waits_for",
        st.blocked[0] ? report_text(st.blocked) : NULL, "register_failed",
        (int)st.serve.register_failed, "absent",
        absent(server, share_config(s), st.keyless), "stopped_plugin",
        st.stopped_plugin[0] ? report_text(st.stopped_plugin) : NULL, "forced",
        forced(server->config, share_config(s)));
}

/* It comes last, since that is the way a write moves.
 * returns: report; NULL without memory, so that no reader takes it for complete */
static json_t *
with_carried(struct share *share, json_t *report)
{
    json_auto_t *carried = share_carried_report(share);

    if (json_object_update(report, carried) == 0)
        return report;
    json_decref(report);
    return NULL;
}

static unsigned
status(struct server *s, json_t **reply)
{
    json_t *luns = json_array();
    unsigned conns;
    bool draining;

    for (size_t i = 0; i < s->nshares; i++)
        if (json_array_append_new(
                luns, with_carried(s->shares[i], share(s, s->shares[i]))) < 0)
            failed_allocations++; /* whatever the cause: a LUN is missing */
    pthread_mutex_lock(&s->lock);
    conns = s->nconns;
    draining = s->draining;
    pthread_mutex_unlock(&s->lock);
    *reply =
        json_pack("{s:s, s:i, s:s, s:s, s:o, s:b, s:i, s:I, s:I, s:o, s:o}",
                  "process", "proxy", "pid", (int)getpid(), "version",
                  DETOUR_VERSION, "host", s->config->self->name, "uptime_s",
                  report_age(s->started_ms, clock_real_ms()), "draining",
                  (int)draining, "connections", (int)conns, "refused",
                  (json_int_t)atomic_load(&s->refused), "tls_errors",
                  (json_int_t)atomic_load(&s->tls_errors), "luns", luns,
                  "configuration", report_configuration(s->config, NULL));
    json_object_set_new(*reply, "statedir_low", json_boolean(ballast_is_low()));
    json_object_set_new(*reply, "restarts", restarts_status());
    return 200;
}

static bool
add_to(json_t *o, const char *key, json_int_t n)
{
    json_t *sum = json_object_get(o, key);

    return json_integer_set(sum, json_integer_value(sum) + n) == 0;
}

/* *opaque is an array, or NULL once a session could not be added to it. */
static void
sum_session(void *opaque, const struct session *x)
{
    json_t **hosts = opaque, *sum = NULL, *one;
    json_int_t connections = 0;
    double silent_s = session_silent_ms(x) / 1000.0;
    size_t i;

    json_array_foreach(*hosts, i, one)
        if (strcmp(json_string_value(json_object_get(one, "host")), x->host) ==
            0)
            sum = one;
    if (!sum) {
        sum = json_pack("{s:s, s:i, s:i, s:f}", "host", x->host,
                        "unfinished_writes", 0, "connections", 0, "silent_s",
                        0.0);
        if (json_array_append_new(*hosts, sum) < 0)
            sum = NULL;
    }
    for (const struct session_member *m = x->members; m; m = m->next)
        connections++;
    one = json_object_get(sum, "silent_s");
    if (silent_s > json_real_value(one))
        json_real_set(one, silent_s);
    if (!add_to(sum, "connections", connections) ||
        !add_to(sum, "unfinished_writes", lun_tally_count(x->tally))) {
        json_decref(*hosts);
        *hosts = NULL;
    }
}

/* Until the LUN is reserved, a SCSI path can carry a write without the host's key.
 * Afterwards a fence is an abort of that key, which would miss such a write.
 * returns: NULL if each path has the key */
static json_t *
unkeyed(struct share *s, const struct share_status *st,
        const struct lun_status *lun)
{
    if (lun->nvme || lun->own_initiator ||
        lun->reservation == LUN_RESERVATION_MADE)
        return nullptr;
    struct lun_path paths[LUN_PATH_MAX];
    size_t n = st->open ? lun_get_paths(share_lun(s), paths, LUN_PATH_MAX) : 0;

    for (size_t i = 0; i < n && i < LUN_PATH_MAX; i++)
        if (paths[i].state != LUN_PATH_GOOD)
            return json_sprintf("path %s is down", paths[i].name);
    if (lun->keyless_path[0])
        return json_sprintf("path %s has no key", lun->keyless_path);
    if (lun->registration == LUN_REGISTERED || (st->drain && !lun->spoiled))
        return nullptr;
    return json_string("it has not registered all its paths yet");
}

/* Orphans are counted after sessions, since that is the way a write moves. */
static json_t *
share_writes(struct share *s)
{
    json_t *hosts = json_array();
    struct lun_status lun = {0};
    struct share_status st;

    share_get_status(s, &st);
    share_each_session(s, sum_session, &hosts);
    if (st.open)
        lun_get_status(share_lun(s), &lun);
    return json_pack(
        "{s:s, s:s, s:o, s:b, s:b, s:b, s:o, s:o*, s:f, s:b, s:o*, s:o*}",
        "lun", share_config(s)->name, "state", serve_state_name(st.serve.state),
        "reason", report_text(st.serve.reason), "settled",
        (int)st.serve.settled, "inherited", (int)st.inherited, "unfenced",
        lun.spoiled || st.rebooted, "lun_status",
        st.open ? json_pack("{s:I}", "orphans", (json_int_t)lun.orphans)
                : json_null(),
        "sessions", hosts, "idle_s", (double)st.idle_ms / 1000,
        "register_failed", (int)st.serve.register_failed, "quiesce_ms",
        report_quiesce(&lun), "unkeyed", unkeyed(s, &st, &lun));
}

/* Both processes round their times to milliseconds.
 * returns: NULL if there is none */
static json_t *
oldest_write(const struct server *s, struct share *share)
{
    const char *lun = share_config(share)->name;
    char client[PENDING_NAME_MAX] = "unknown";
    uint64_t since_ms = pending_lacks_plugin(s->config, lun, client)
                            ? PENDING_UNKNOWN
                            : pending_oldest(s->config, lun, client);
    uint64_t now_ms = clock_real_ms() + 2;

    if (!since_ms)
        return NULL;
    share_left_note_question(share);
    return json_pack("{s:o, s:f}", "client", report_text(client), "age_s",
                     (double)(now_ms - MIN(since_ms, now_ms)) / 1000);
}

void
status_writes(struct server *s, const char *lun, char *text)
{
    unsigned failed = failed_allocations;
    struct share *found = server_share(s, lun);
    /* First, because a stopped plugin's write moves from here to the carriers. */
    json_auto_t *pending = found ? oldest_write(s, found) : NULL;
    json_t *one = found ? with_carried(found, share_writes(found)) : NULL;
    json_auto_t *all =
        json_pack("{s:s, s:[o*]}", "host", s->config->self->name, "luns", one);

    if (all && pending)
        json_object_set(one, "pending", pending);
    if (all && shutdown_phase(s->config->rundir) != SHUTDOWN_NONE)
        json_object_set_new(one, "shutting_down", json_true());
    if (print_answer(all, failed, text) > EXPORT_NAME_MAX &&
        json_object_del(one, "sessions") == 0)
        print_answer(all, failed, text);
}

static json_t *
ask_share(struct server *s, const struct config_host *asker,
          const struct export_name *name)
{
    struct share *found = server_share(s, name->lun);

    /* detourctl release asks about a LUN that the configuration has lost. */
    if (name->ask == EXPORT_ASK_ROUTES &&
        (!found || config_lun_has(share_config(found), asker)))
        return routes_report(s->config->rundir, name->lun);
    if (!found || !config_lun_has(share_config(found), asker))
        return json_pack("{s:s}", "unable", "only a member of the LUN may ask");
    if (name->ask == EXPORT_ASK_DRILL)
        return share_drill_running(found, s->config->rundir);
    if (name->ask == EXPORT_ASK_WRITABLE)
        return share_drill_writable(found);
    if (name->ask == EXPORT_ASK_SIZE || name->ask == EXPORT_ASK_RESCAN)
        return share_size_ask(found, name->ask == EXPORT_ASK_RESCAN);
    return share_fence_ask(found, asker, name, s->heard_ms);
}

void
status_query(struct server *s, const struct config_host *asker,
             const struct export_name *name, char *text)
{
    unsigned failed = failed_allocations;
    json_auto_t *answer = ask_share(s, asker, name);

    print_answer(answer, failed, text);
}

static unsigned
mistake(json_t **reply, unsigned code, const char *text)
{
    *reply = json_pack("{s:s}", "error", text);
    return code;
}

static unsigned
drain(struct server *s, const json_t *body, bool on, json_t **reply)
{
    const json_t *name = body ? json_object_get(body, "lun") : NULL;

    if (body && !json_is_object(body))
        return mistake(reply, 400, "the body is not an object");
    if (name && !json_is_string(name))
        return mistake(reply, 400, "lun: not a string");
    if (server_drain(s, name ? json_string_value(name) : NULL, on))
        return mistake(reply, 404, "no such LUN here");
    log_info("%s%s: %s", name ? "lun " : "all LUNs",
             name ? json_string_value(name) : "",
             on ? "drain requested" : "drain cancelled");
    return 200;
}

static unsigned
ask(struct server *s, const json_t *body, json_t **reply)
{
    const char *text = json_string_value(json_object_get(body, "export"));
    struct export_name name;
    char err[200];

    if (!text || export_name_parse(text, strlen(text), &name, err, sizeof err))
        return mistake(reply, 400, "export: not an export name");
    *reply = ask_share(s, s->config->self, &name);
    return 200;
}

static unsigned
starts(struct server *s, const json_t *body)
{
    for (size_t i = 0; i < s->nshares; i++) {
        const char *why = json_string_value(
            json_object_get(body, share_config(s->shares[i])->name));

        if (why)
            share_note_start(s->shares[i], why);
    }
    return 200;
}

static unsigned
dispatch(void *opaque, const char *method, const char *path, const json_t *body,
         json_t **reply)
{
    if (strcmp(method, "GET") == 0 && strcmp(path, "/status") == 0)
        return status(opaque, reply);
    if (strcmp(method, "POST") == 0 && strcmp(path, "/drain") == 0)
        return drain(opaque, body, true, reply);
    if (strcmp(method, "POST") == 0 && strcmp(path, "/undrain") == 0)
        return drain(opaque, body, false, reply);
    if (strcmp(method, "POST") == 0 && strcmp(path, "/ask") == 0)
        return ask(opaque, body, reply);
    if (strcmp(method, "POST") == 0 && strcmp(path, "/starts") == 0)
        return starts(opaque, body);
    return mistake(reply, 404, "GET /status, POST /drain, POST /undrain");
}

unsigned
status_handle(void *opaque, const char *method, const char *path,
              const json_t *body, json_t **reply)
{
    unsigned failed = failed_allocations;
    unsigned code = dispatch(opaque, method, path, body, reply);

    if (failed == failed_allocations)
        return code;
    json_decref(*reply);
    return mistake(reply, 500, "the proxy is out of memory");
}
