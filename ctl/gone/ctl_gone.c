/* SPDX-License-Identifier: BSD-3-Clause */
/* detourctl gone: asks the other hosts what is left of dead ones.
 *
 * No answer counts that may have been made before the command began, since
 * the caller's word that the hosts are off is of that moment. */
#include "ctl/base/commands.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <syslog.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/config/config_last.h"
#include "ctl/base/ctl_print.h"
#include "ctl/gone/ctl_blocked.h"
#include "ctl/gone/ctl_fence.h"
#include "ctl/base/ctl_off.h"
#include "ctl/base/ctl_proxies.h"
#include "ctl/base/ctl_unreachable.h"
#include "ctl/gone/decide/gone.h"
#include "common/control/ctl_client.h"
#include "ctl/system/text.h"
#include "health/judge/fields.h"
#include "health/judge/picture.h"

#define ASK_INTERVAL_S 1
/* A busy client has sent something new by then. */
#define ASK_SOON_US 50000
/* A busy host is asked again so often; after the first time, at half that rate. */
#define BUSY_TRIES 8
/* A proxy that has not answered anew by then is told as silent. */
#define FRESH_MS (PICTURE_SILENT_MS + 1000)
/* Management controllers are slow, and not to be asked each second. */
#define POWER_INTERVAL_MS 10000
/* Even without --wait, a fence is waited for this long. */
#define FENCE_MS 15000
/* And so long for the quiesce time of NVMe. */
#define QUIESCE_MS 120000
/* A host that has left the LUN is probably off, and gets this long to answer. */
#define ABSENT_MS 300
/* The usual start after a death raises no alert. */
#define ALERT_MS 15000

/* One command; its arrays are as those of the configuration's hosts. */
struct inquiry {
    const struct ctl *ctl;
    struct gone gone;
    const struct config_host *hosts[CONFIG_HOSTS_MAX]; /* gone.hosts */
    uint64_t began_ms;
    uint64_t off_ms[CONFIG_HOSTS_MAX]; /* it was first seen to be off; or 0 */
    bool alive[CONFIG_HOSTS_MAX]; /* said to be off, and answers */
    bool pending[CONFIG_HOSTS_MAX]; /* gone_word.was_pending */
    enum gone_contact contacts[CONFIG_HOSTS_MAX]; /* in the last round */
    uint64_t power_ms;            /* when switches were last asked; 0: never */
    uint64_t power_took_ms;       /* in all */
    unsigned rounds;
    bool hurried; /* a host has missed ABSENT_MS */
    struct ctl_fence fence;
    enum ctl_fence_outlook outlook; /* after the last round */
    bool was_blocked; /* by this host's status, perhaps for another command */
    bool logged;                    /* that a start waits */
};

/* A call for each address of some hosts; opaque is the host. */
struct round {
    struct ctl_call *calls;
    size_t n;
};

/* ---- asking -------------------------------------------------------------- */

static void
round_fini(struct round *r)
{
    for (size_t i = 0; i < r->n; i++)
        ctl_call_fini(&r->calls[i]);
    free(r->calls);
}

static bool
is_asked(const struct inquiry *q, const struct config_host *h)
{
    return gone_asks(&q->gone, h, q->alive[h - q->gone.config->hosts]);
}

/* Asks the detour-health of the hosts whose proxies are silent, if it uses TLS.
 * Without words, asks that of the hosts that are said to be off.  Ended with
 * round_fini. */
static struct round
round_ask(const struct inquiry *q, const struct gone_word *words)
{
    const struct config *c = q->gone.config;
    struct round r = {
        .calls = text_array(c->nhosts * CONFIG_ADDRESSES_MAX, sizeof *r.calls)};

    for (size_t i = 0; i < c->nhosts; i++) {
        const struct config_host *at = ctl_health_of(c, &c->hosts[i]);
        bool asked = words ? is_asked(q, &c->hosts[i]) && !words[i].proxy &&
                                 c->health.cert
                           : gone_is(&q->gone, &c->hosts[i]);

        for (size_t a = 0; asked && a < at->naddresses; a++)
            r.calls[r.n++] = (struct ctl_call){
                .address = at->addresses[a],
                .config = c,
                .timeout_ms = PICTURE_HOST_TIMEOUT_MS,
                .max_bytes = CTL_LARGE_REPLY_MAX,
                .opaque = &c->hosts[i],
            };
    }
    if (ctl_ask(r.calls, r.n) < 0)
        text_need(NULL);
    return r;
}

/* What h said at any of its addresses, or NULL; lent from r. */
static const json_t *
status_of(const struct config_host *h, const struct round *r)
{
    const json_t *status = NULL;

    for (size_t i = 0; i < r->n; i++) {
        const struct ctl_call *call = &r->calls[i];

        /* an address may be another host's by mistake: rather the right one */
        if (call->opaque == h && call->status == 200 && call->reply &&
            (!status || field_is(call->reply, "host", h->name)))
            status = call->reply;
    }
    return status;
}

/* What a silent host held for the dead died with its power, so that nobody need
 * ask about it twice.  A single silent host may need the answer to be fenced. */
static void
ask_power(struct inquiry *q, const struct gone_word *words,
          const struct round *r)
{
    const struct config *c = q->gone.config;
    const struct config_host *silent[CONFIG_HOSTS_MAX];
    bool off[CONFIG_HOSTS_MAX] = {0};
    uint64_t began_ms = clock_ms();
    size_t n = 0;

    for (size_t i = 0; i < c->nhosts; i++)
        if (!words[i].proxy && !status_of(&c->hosts[i], r) && !q->off_ms[i] &&
            &c->hosts[i] != c->self &&
            (is_asked(q, &c->hosts[i]) ||
             (q->gone.any && words[i].unreachable)))
            silent[n++] = &c->hosts[i];
    if (n > 0)
        ctl_off_ask(q->ctl->off_if, silent, n, off);
    q->power_ms = clock_ms();
    for (size_t i = 0; i < n; i++)
        q->off_ms[silent[i] - c->hosts] = off[i] ? q->power_ms : 0;
    q->power_took_ms += q->power_ms - began_ms;
}

/* The control socket needs no certificate. */
static void
ask_own_proxy(const struct config *c, struct ctl_proxy *own)
{
    TEXT *path = text_format("%s/proxy.sock", c->rundir);
    struct ctl_call call = {.socket_path = path};

    if (ctl_ask(&call, 1) < 0)
        text_need(NULL);
    if (call.status == 200 && field_is(call.reply, "host", c->self->name))
        own->answer = json_incref(call.reply);
    field_print(own->error, sizeof own->error, "%s",
                call.status == 200 ? "it has another host name" : call.error);
    ctl_call_fini(&call);
}

/* own: the answer of this host's proxy, or NULL */
static bool
is_absent(const struct inquiry *q, const struct gone_answer *own,
          const struct config_host *h)
{
    const struct config *c = q->gone.config;

    for (const struct config_lun *l = c->luns; l < c->luns + c->nluns; l++)
        if (config_lun_has(l, h) &&
            !gone_share_lacks(gone_answer_share(own, l->name), h->name) &&
            gone_concerns(&q->gone, l))
            return false;
    return true;
}

/* luns has room for all; returns the number in use. */
static size_t
list_luns(const struct inquiry *q, const char **luns)
{
    const struct config *c = q->gone.config;
    size_t n = 0;

    for (size_t i = 0; i < c->nluns; i++)
        if (gone_concerns(&q->gone, &c->luns[i]))
            luns[n++] = c->luns[i].name;
    return n;
}

/* proxies has room for all hosts; returns the number in use. */
static size_t
ask_proxies(struct inquiry *q, struct ctl_proxy *proxies)
{
    const struct config *c = q->gone.config;
    FREED const char **luns = text_array(c->nluns, sizeof *luns);
    struct ctl_proxy own = {.host = c->self};
    struct gone_answer *known;
    size_t nluns = list_luns(q, luns), n = 0;

    if (is_asked(q, c->self))
        ask_own_proxy(c, &own);
    JSON_EACH(share, json_object_get(own.answer, "luns"))
        q->was_blocked |= field_has(share, "start_waits_for");
    /* Only the first round is short.  If it fails, that host may matter. */
    known = q->rounds == 0 ? gone_answer_parse(own.answer) : NULL;
    for (size_t i = 0; i < c->nhosts; i++) {
        const struct config_host *h = &c->hosts[i];

        if (h != c->self && !q->off_ms[i] && (q->alive[i] || is_asked(q, h)))
            proxies[n++] = (struct ctl_proxy){
                .host = h,
                .timeout_ms = is_absent(q, known, h) ? ABSENT_MS : 0};
    }
    gone_answer_destroy(known);
    ctl_unreachable_ask(c, luns, nluns, proxies, n);
    if (is_asked(q, c->self))
        proxies[n++] = own;
    return n;
}

static json_t *
judge_answers(struct inquiry *q, struct gone_word *words)
{
    const struct config *c = q->gone.config;
    struct gone_answer *relayed[CONFIG_HOSTS_MAX] = {0};
    struct round r = round_ask(q, words);
    json_t *lines;

    for (size_t i = 0; i < c->nhosts; i++) {
        const struct config_host *h = &c->hosts[i];

        relayed[i] = gone_answer_relayed(status_of(h, &r), c, h);
        words[i].relayed = relayed[i];
    }
    if (q->ctl->off_if &&
        (!q->power_ms || clock_ms() - q->power_ms >= POWER_INTERVAL_MS))
        ask_power(q, words, &r);
    for (size_t i = 0; i < c->nhosts; i++) {
        words[i].off = q->off_ms[i] != 0;
        words[i].off_s = (double)(clock_ms() - q->off_ms[i]) / 1000;
    }
    lines = text_need(gone_lines(&q->gone, words));
    for (size_t i = 0; i < c->nhosts; i++) {
        words[i].relayed = NULL;
        gone_answer_destroy(relayed[i]);
    }
    round_fini(&r);
    return lines;
}

static void
list_unreachable(struct inquiry *q, const struct gone_word *words)
{
    const struct config *c = q->gone.config;

    for (size_t i = 0; i < c->nhosts; i++)
        if (q->gone.any && (words[i].unreachable || q->off_ms[i]))
            q->hosts[q->gone.nhosts++] = &c->hosts[i];
}

/* An answer without a list of LUNs counts as no answer. */
static struct gone_answer *
parse_answer(struct ctl_proxy *p)
{
    struct gone_answer *answer = gone_answer_parse(p->answer);

    if (p->answer && !answer) {
        field_print(p->error, sizeof p->error, CTL_PROXIES_INVALID);
        json_decref(p->answer);
        p->answer = NULL;
    }
    return answer;
}

/* A busy host always has a write that is older than the question.  The next round
 * would wait for the silent hosts again, so only such hosts are asked once more.
 *
 * answers: by host; the new ones replace them
 * returns: whether there was such a host */
static bool
ask_busy_again(const struct inquiry *q, struct gone_word *words,
               struct gone_answer **answers, unsigned pause_us)
{
    const struct config *c = q->gone.config;
    FREED const char **luns = text_array(c->nluns, sizeof *luns);
    struct ctl_proxy busy[CONFIG_HOSTS_MAX];
    double after_s;
    size_t n = 0;

    for (size_t i = 0; i < c->nhosts; i++)
        if (gone_has_pending(&q->gone, &words[i]))
            busy[n++] = (struct ctl_proxy){.host = &c->hosts[i]};
    if (n == 0)
        return false;
    usleep(pause_us);
    after_s = (double)(clock_ms() - q->began_ms) / 1000;
    ctl_proxies_ask(c, luns, list_luns(q, luns), busy, n);
    for (size_t i = 0; i < n; i++) {
        size_t at = (size_t)(busy[i].host - c->hosts);
        struct gone_answer *answer = gone_answer_parse(busy[i].answer);

        json_decref(busy[i].answer);
        if (!answer)
            continue;
        gone_answer_destroy(answers[at]);
        words[at].proxy = answers[at] = answer;
        words[at].proxy_after_s = after_s;
    }
    return true;
}

static json_t *
ask_others(struct inquiry *q)
{
    const struct config *c = q->gone.config;
    struct gone_word words[CONFIG_HOSTS_MAX];
    struct ctl_proxy proxies[CONFIG_HOSTS_MAX] = {0};
    struct gone_answer *answers[CONFIG_HOSTS_MAX] = {};
    uint64_t asked_ms = clock_ms();
    double after_s = (double)(asked_ms - q->began_ms) / 1000;
    json_t *lines;
    size_t n;

    if (q->gone.any)
        q->gone.nhosts = 0;
    n = ask_proxies(q, proxies);
    q->rounds++;
    for (size_t i = 0; i < c->nhosts; i++)
        words[i] = (struct gone_word){.peer = &c->hosts[i],
                                      .proxy_after_s = after_s,
                                      .unheard_s = INFINITY,
                                      .alive = q->alive[i],
                                      .was_pending = q->pending[i]};
    for (size_t i = 0; i < n; i++) {
        struct gone_word *w = &words[proxies[i].host - c->hosts];

        w->proxy = answers[w - words] = parse_answer(&proxies[i]);
        w->proxy_error = proxies[i].error;
        w->failed_ms = proxies[i].failed_ms;
        w->failure = proxies[i].failure;
        w->unreachable = !w->proxy && w->failure != QUERY_NOT_ASKED &&
                         !proxies[i].only_accepts;
        if (proxies[i].only_accepts && w->failure != QUERY_NOT_ASKED &&
            q->rounds == 1)
            ctl_unreachable_warn(&proxies[i]);
        w->timed_out = proxies[i].timed_out;
        q->hurried |= proxies[i].timed_out && proxies[i].timeout_ms;
    }
    for (unsigned i = 0; q->rounds == 1 && i < BUSY_TRIES; i++)
        if (!ask_busy_again(q, words, answers, ASK_SOON_US * (i ? 2 : 1)))
            break;
    list_unreachable(q, words);
    lines = judge_answers(q, words);
    q->outlook = ctl_fence(&q->fence, &q->gone, words, asked_ms, lines);
    if (!gone_note_pending(&q->gone, words, lines))
        text_need(NULL);
    if (!q->ctl->force)
        ctl_blocked_lift(&q->gone, words, q->ctl->wait_s ? q->began_ms : 0,
                         lines);
    for (size_t i = 0; i < c->nhosts; i++) {
        q->contacts[i] = gone_contact_of(&q->gone, &words[i]);
        if (words[i].proxy)
            q->pending[i] = gone_has_pending(&q->gone, &words[i]);
        gone_answer_destroy(answers[i]);
        json_decref(proxies[i].answer);
    }
    return lines;
}

/* ---- is it off? ---------------------------------------------------------- */

/* One that answers may have come back, which earns a warning.  It is then asked
 * whether it has fenced its old keys, and holds writes of the other dead ones.
 * Returns whether any is new. */
static bool
hear_living(struct inquiry *q)
{
    const struct gone *g = &q->gone;
    bool news = false;
    struct round r = round_ask(q, NULL);

    for (size_t i = 0; i < g->nhosts; i++) {
        const struct config_host *h = g->hosts[i];
        bool *alive = &q->alive[h - g->config->hosts];
        const char *what = NULL;

        if (*alive)
            continue;
        if (field_is(status_of(h, &r), "host", h->name))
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
print_waited_for(const json_t *lines)
{
    json_auto_t *peers = json_object();

    JSON_EACH(line, lines) {
        const char *peer = field_text(line, "peer");

        if (field_true(line, "clear") || json_object_get(peers, peer))
            continue;
        printf("%s%s", json_object_size(peers) ? ", " : "", peer);
        json_object_set_new(peers, peer, json_true());
    }
}

static void
print_verdict(const struct gone *g, const json_t *lines)
{
    if (gone_has_evidence(lines))
        printf("all clear: no other host holds writes of %s",
               g->any ? "a failed host" : "");
    else if (gone_clear(lines))
        printf("forced: there is no evidence about the writes of %s",
               g->any ? "the hosts above" : "");
    else if (g->any)
        fputs("not clear: a start on this host waits for ", stdout);
    else
        fputs("not clear: do not restart the VMs of ", stdout);
    if (g->any)
        print_waited_for(lines);
    for (size_t i = 0; !g->any && i < g->nhosts; i++)
        printf("%s%s", i == 0 ? "" : ", ", g->hosts[i]->name);
    if (g->lun)
        printf(" on lun %s", g->lun);
    puts("");
}

/* A refused start gets one line for each of two peers, and the verdict. */
static bool
is_shown(const json_t *line, bool refused, const char *shown[2])
{
    const char *peer = field_text(line, "peer");

    if (!refused)
        return field_has(line, "warning");
    if (field_true(line, "clear") || shown[1] ||
        (shown[0] && strcmp(shown[0], peer) == 0))
        return false;
    shown[shown[0] != nullptr] = peer;
    return true;
}

/* What was found out of each. */
static void
print_lines(const struct gone *g, const json_t *lines)
{
    bool refused = !gone_clear(lines);
    const char *shown[2] = {};

    JSON_EACH(line, lines) {
        if (g->any && !is_shown(line, refused, shown))
            continue;
        printf("peer %s, lun %s: ", field_text(line, "peer"),
               field_text(line, "lun"));
        if (!field_true(line, "clear"))
            printf("not clear: %s; %s\n", field_text(line, "reason"),
                   field_text(line, "advice"));
        else if (field_has(line, "warning"))
            printf("clear, but %s\n", field_text(line, "warning"));
        else if (field_true(line, "off"))
            puts("clear: it is powered off");
        else if (field_true(line, "fenced"))
            puts("clear: it is fenced");
        else
            puts("clear");
    }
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

/* libvirt and Pacemaker show no output before the command has failed. */
static void
log_wait(struct inquiry *q, const json_t *lines)
{
    JSON_EACH(line, lines) {
        if (q->logged || field_true(line, "clear") || field_true(line, "stale"))
            continue;
        syslog(LOG_DAEMON | LOG_WARNING,
               "a start waits for peer %s, lun %s: %s; %s",
               field_text(line, "peer"), field_text(line, "lun"),
               field_text(line, "reason"), field_text(line, "advice"));
        q->logged = true;
    }
}

/* ---- the command --------------------------------------------------------- */

/* hosts has room for all that were named.  Returns 0, or the exit status. */
static int
understand(struct gone *g, const struct ctl *c,
           const struct config_host **hosts)
{
    TEXT *luns = c->lun ? text_format("%s", c->lun) : NULL;
    bool concerned = c->any;

    *g = (struct gone){c->config, hosts, .lun = c->lun, .any = c->any};
    for (int i = 0; i < c->nargs; i++) {
        const struct config_host *h = config_host(c->config, c->args[i]);

        if (!h)
            return ctl_fail(c, "%s: no such host in the configuration",
                            c->args[i]);
        if (h == c->config->self && c->json)
            puts("{\"error\": \"self\"}");
        if (h == c->config->self)
            return ctl_fail(
                c, "%s: it is this very host; run the command on another one",
                h->name);
        if (!gone_is(g, h))
            hosts[g->nhosts++] = h;
    }
    for (char *rest = luns, *lun; (lun = strsep(&rest, ","));)
        if (!config_lun(c->config, lun))
            return ctl_fail(c, "%s: no such LUN in the configuration", lun);
    for (size_t i = 0; i < c->config->nluns; i++)
        concerned |= gone_concerns(g, &c->config->luns[i]);
    if (concerned)
        return 0;
    return g->lun ? ctl_fail(c, "%s: not a LUN of that host", g->lun)
                  : ctl_fail(c, "%s: that host has no LUN", c->args[0]);
}

static uint64_t
patience_ms(const struct inquiry *q, const json_t *lines)
{
    uint64_t least_ms = gone_stale(lines) ? FRESH_MS : 0;

    if (q->outlook == CTL_FENCE_HOPELESS)
        return 0;
    if (q->outlook != CTL_FENCE_OPEN)
        least_ms = FENCE_MS;
    if (q->outlook == CTL_FENCE_QUIESCE && !q->ctl->wait_s)
        least_ms = QUIESCE_MS;
    return MAX(q->ctl->wait_s * (uint64_t)1000,
               least_ms ? least_ms + q->power_took_ms : 0);
}

/* Asks until it is clear, or there is no time left. */
static json_t *
ask_in_time(struct inquiry *q)
{
    uint64_t now_ms;
    json_t *lines = NULL, *before = NULL;
    bool again, soon;

    ctl_hold_signals();
    do {
        json_decref(before);
        before = lines;
        lines = ask_others(q);
        ctl_scrub(lines);
        now_ms = clock_ms();
        again =
            !gone_clear(lines) && now_ms < q->began_ms + patience_ms(q, lines);
        if (q->ctl->wait_s && now_ms >= q->began_ms + ALERT_MS)
            ctl_blocked_report(&q->gone, lines);
        if (again)
            follow(q, before, lines);
        if (again && q->outlook == CTL_FENCE_OPEN)
            log_wait(q, lines);
        soon = again && !before && q->gone.any &&
               (gone_stale(lines) || q->hurried);
        if (soon)
            usleep(ASK_SOON_US);
    } while (again && (soon || ctl_pause(ASK_INTERVAL_S)));
    json_decref(before);
    return lines;
}

static int
answer(struct inquiry *q)
{
    json_auto_t *lines = NULL;

    hear_living(q);
    lines = ask_in_time(q);
    /* they may have come back meanwhile */
    while (q->ctl->wait_s && !q->gone.any && hear_living(q)) {
        json_decref(lines);
        lines = ask_in_time(q);
    }
    if (q->ctl->force && ctl_blocked_force(q->ctl, q->contacts, lines) != 0)
        return CTL_CANNOT;
    if (gone_clear(lines) && q->was_blocked)
        ctl_blocked_report(&q->gone, lines);
    /* libvirt and Pacemaker discard the output of a success. */
    JSON_EACH(line, lines)
        if (field_has(line, "warning"))
            syslog(LOG_DAEMON | LOG_WARNING, "peer %s, lun %s: clear, but %s",
                   field_text(line, "peer"), field_text(line, "lun"),
                   field_text(line, "warning"));
    if (!q->ctl->json) {
        print_lines(&q->gone, lines);
        print_verdict(&q->gone, lines);
    } else if (print_json(q, lines) < 0) {
        return CTL_CANNOT;
    }
    return gone_clear(lines) ? CTL_AS_WANTED : CTL_NOT_AS_WANTED;
}

int
ctl_gone(struct ctl *c)
{
    struct inquiry q = {.ctl = c, .began_ms = clock_ms()};

    q.fence.began_ms = q.began_ms;
    /* A mistake in detour-health's files must not keep every VM from starting. */
    c->config = config_last_complete(
        c->any ? config_load_text : config_load_health, c->config_file, stderr);
    if (!c->config || understand(&q.gone, c, q.hosts) != 0)
        return CTL_CANNOT;
    return answer(&q);
}
