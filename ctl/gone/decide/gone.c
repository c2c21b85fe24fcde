/* SPDX-License-Identifier: BSD-3-Clause */
/* May what ran on a dead host be started elsewhere?
 *
 * A write that the dead host had sent to a peer is in one of these places, and
 * what the peer's proxy says shows each of them:
 *
 *   delayed in the network           the session is there, with connections
 *   unread in the proxy's socket     the same
 *   read, not submitted              the same
 *   submitted                        the session is there, unfinished_writes
 *   given up, the same with a        the same, and orphans
 *     session that has ended
 *   failed by the peer's kernel,     unfenced
 *     perhaps still in the array
 *   left by a killed proxy           inherited; orphans (as soon as seen)
 *
 * The dead host opens no new session, so that an answer that was asked for
 * after its death and shows none of them holds for good: whatever becomes of
 * that proxy later, it has nothing of that host.  Hence no state of the proxy
 * is asked for but "settled", which serving implies: a drained one, or one
 * that has lost its paths with nothing under way, is as good.  But only one that
 * registers again fences the writes that its kernel failed.
 *
 * An orphan may be another host's; nobody can tell, so it counts.
 *
 * A dead host may boot again and open new sessions.  --any therefore judges each
 * session by itself: a client that has sent a packet on it since the question
 * was asked is not the one that died before.
 *
 * Hosts that cannot answer, or cannot end their writes, are fenced: gone_fence.h.
 */
#include "ctl/gone/decide/gone.h"

#include <math.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "common/link/export.h"
#include "common/rules.h"
#include "health/judge/fields.h"
#include "lun/paths/report.h"

#define REASON_MAX 512
/* A host that has rebooted gets this long to fence its old keys itself. */
#define OWN_FENCE_S 30
/* A younger write is probably only slow. */
#define STALLED_S 2

enum advice {
    NO_ADVICE,
    WAIT_OR_STATUS,
    WAIT_OR_CHECK,
    COMPARE,
    OTHER_RELEASE,
    START_OR_OFF,
    WAIT_OR_UNDRAIN,
    CHECK_CONNECTION,
    RESTORE_OR_FORCE,
    END_STALL,
    REPAIR_OWN,
};

static const char *const advice_texts[] = {
    [WAIT_OR_STATUS] = "wait, or run detourctl status on that host",
    [WAIT_OR_CHECK] = "wait, or restore that peer's paths",
    [COMPARE] = "compare the configurations",
    [OTHER_RELEASE] = "upgrade that host if it runs a release before 0.7.0",
    [START_OR_OFF] =
        "start its proxy; if that host is off, add it to the command",
    [WAIT_OR_UNDRAIN] =
        "wait, or restore that peer's paths; undrain it if it is drained",
    [CHECK_CONNECTION] = "check the certificates and the firewall",
    [RESTORE_OR_FORCE] = "start its proxy; if that host has been off for ten "
                         "minutes, run detourctl gone --any --force",
    [END_STALL] = "run detourctl status on that host",
    [REPAIR_OWN] = "remove that cause on this host",
};

struct finding {
    bool clear, stale, off;
    char reason[REASON_MAX]; /* why not */
    enum advice advice;
};

bool
gone_is(const struct gone *g, const struct config_host *h)
{
    for (size_t i = 0; i < g->nhosts; i++)
        if (g->hosts[i] == h)
            return true;
    return false;
}

/* May any of the dead but this one (NULL: any at all) have written there? */
static bool
concerns_but(const struct gone *g, const struct config_lun *l,
             const struct config_host *but)
{
    for (size_t i = 0; i < g->nhosts; i++)
        if (g->hosts[i] != but && config_lun_has(l, g->hosts[i]))
            return true;
    return false;
}

static bool
is_listed(const char *list, const char *name)
{
    for (size_t len; *list; list += len + (list[len] == ',')) {
        len = strcspn(list, ",");
        if (len == strlen(name) && memcmp(list, name, len) == 0)
            return true;
    }
    return false;
}

bool
gone_concerns(const struct gone *g, const struct config_lun *l)
{
    if (g->lun && !is_listed(g->lun, l->name))
        return false;
    return g->any ? config_lun_has(l, g->config->self)
                  : concerns_but(g, l, NULL);
}

/* Is this member to be asked about a LUN that is concerned? */
static bool
asks_about(const struct gone *g, const struct config_lun *l,
           const struct config_host *h, bool alive)
{
    if (g->any)
        return !gone_is(g, h) || concerns_but(g, l, h);
    return alive || (!gone_is(g, h) && concerns_but(g, l, h));
}

bool
gone_asks(const struct gone *g, const struct config_host *h, bool alive)
{
    for (size_t i = 0; i < g->config->nluns; i++)
        if (config_lun_has(&g->config->luns[i], h) &&
            gone_concerns(g, &g->config->luns[i]) &&
            asks_about(g, &g->config->luns[i], h, alive))
            return true;
    return false;
}

/* ---- one peer, one LUN --------------------------------------------------- */

static struct finding __attribute__((format(printf, 2, 3)))
not_clear(enum advice advice, const char *fmt, ...)
{
    struct finding f = {.advice = advice};
    va_list ap;

    va_start(ap, fmt);
    vsnprintf(f.reason, sizeof f.reason, fmt, ap);
    va_end(ap);
    return f;
}

/* A host can die after the question, while a killed VM's write is waited for.  It can
 * then no longer report that write, but a peer may still have it. */
static bool
may_have_died_since(const struct gone_word *client, const char *lun,
                    const struct gone_session *session)
{
    const struct gone_share *own = gone_answer_share(client->proxy, lun);

    if (!client->proxy)
        return client->was_pending ||
               session->silent_s > 2 * EXPORT_KEEPALIVE_S;
    return own && own->carriers && session->silent_s > own->booted_s;
}

static bool
is_departed(const struct gone *g, const struct gone_word *words,
            const struct gone_word *w, const char *lun,
            const struct gone_session *session)
{
    const struct config_host *client = config_host(g->config, session->host);

    if (g->any && rule_kept(RULE_DEPARTED))
        return session->silent_s > w->proxy_after_s ||
               (client && may_have_died_since(&words[client - g->config->hosts],
                                              lun, session));
    for (size_t i = 0; i < g->nhosts; i++)
        if (strcmp(session->host, g->hosts[i]->name) == 0)
            return true;
    return false;
}

static struct finding
judge_sessions(const struct gone *g, const struct gone_word *words,
               const struct gone_word *w, const struct gone_share *share)
{
    const char *host = NULL;
    double connections = 0, writes = 0;
    struct finding f;

    if (!share->lists_sessions)
        return not_clear(WAIT_OR_STATUS,
                         "its proxy does not list its sessions");
    for (size_t i = 0; i < share->nsessions; i++) {
        const struct gone_session *s = &share->sessions[i];

        if (!is_departed(g, words, w, share->lun, s))
            continue;
        host = s->host;
        connections += s->connections;
        writes += s->writes;
    }
    if (!host)
        return (struct finding){.clear = true};
    if (connections == 0)
        return not_clear(g->any ? WAIT_OR_CHECK : WAIT_OR_STATUS,
                         "%.0f writes of %s have not completed", writes, host);
    f = not_clear(g->any ? WAIT_OR_CHECK : WAIT_OR_STATUS,
                  "a session of %s is open (%.0f connections, %.0f "
                  "writes in flight)",
                  host, connections, writes);
    f.stale = g->any && w->proxy_after_s < 2 * EXPORT_KEEPALIVE_S;
    return f;
}

/* It has served no peer since its host booted, or since an orderly restart. */
static bool
is_unused(const struct gone_share *share)
{
    return !share->settled && !share->inherited;
}

/* Another host then fences it.  The result decides whether VMs may start. */
static bool
is_overdue(const struct gone_share *share)
{
    return is_unused(share) && share->unfenced && share->idle_s > OWN_FENCE_S;
}

static struct finding
judge_share(const struct gone *g, const struct gone_word *words,
            const struct gone_word *w, const struct gone_share *share)
{
    struct finding f;

    if (!share)
        return not_clear(COMPARE, "its proxy does not know the LUN");
    if (*share->defect)
        return not_clear(OTHER_RELEASE, "%s", share->defect);
    if (share->settled && !share->opened)
        return not_clear(WAIT_OR_STATUS,
                         "its proxy does not report its abandoned writes");
    f = judge_sessions(g, words, w, share);
    if (!f.clear || is_overdue(share))
        return f;
    if (share->unfenced && is_unused(share))
        return not_clear(
            WAIT_OR_CHECK,
            "it has restarted, and has not fenced its old keys yet");
    if (share->orphans > 0)
        return not_clear(
            WAIT_OR_STATUS,
            "%.0f abandoned writes of unknown origin may still reach the LUN",
            share->orphans);
    if (!share->settled && share->inherited)
        return not_clear(
            WAIT_OR_STATUS,
            "its proxy is %s (%s) and has not served since it started, so "
            "writes of its predecessor may still reach the LUN",
            share->state, share->reason);
    if (share->unfenced)
        return not_clear(WAIT_OR_UNDRAIN,
                         "its kernel failed redirected writes that the array "
                         "may still hold");
    return f;
}

/* What detour-health relays only explains the wait.  It may be old, and the
 * choice of hosts to fence rests on the proxies' own answers. */
static struct finding
explain_silence(const struct gone *g, const struct gone_word *words,
                const struct gone_word *w, const char *lun)
{
    const char *error = w->proxy_error ? w->proxy_error : "not asked";
    struct finding relayed;

    if (!w->relayed)
        return not_clear(START_OR_OFF, "its proxy does not answer: %s", error);
    relayed = judge_share(g, words, w, gone_answer_share(w->relayed, lun));
    if (relayed.clear)
        return not_clear(CHECK_CONNECTION,
                         "its proxy runs, but does not answer: %s", error);
    return not_clear(CHECK_CONNECTION,
                     "its proxy runs, but does not answer: %s (according to "
                     "its detour-health, %s)",
                     error, relayed.reason);
}

static struct finding
judge_word(const struct gone *g, const struct gone_word *words,
           const struct gone_word *w, const char *lun)
{
    if (w->off)
        return (struct finding){.clear = true, .off = true};
    if (!w->proxy)
        return explain_silence(g, words, w, lun);
    return judge_share(g, words, w, gone_answer_share(w->proxy, lun));
}

/* While no other member is unreachable, only known writes delay a VM.  A host
 * that has booted without paths, or lacks the LUN so far, must not. */
static struct finding
judge_known(const struct gone *g, const struct gone_word *words,
            const struct gone_word *w, const char *lun)
{
    const struct gone_share *share = gone_answer_share(w->proxy, lun);

    if (!share)
        return (struct finding){.clear = true};
    if (*share->defect ||
        ((share->inherited || share->unfenced) && rule_kept(RULE_DEPARTED)))
        return judge_share(g, words, w, share);
    return judge_sessions(g, words, w, share);
}

/* ---- hosts that have died and booted ------------------------------------- */

/* Does such a host say that peer has carried writes which no plugin has ended? */
static bool
is_unfenced_carrier(const struct gone *g, const struct gone_word *words,
                    const struct config_host *peer, const char *lun)
{
    for (size_t i = 0; i < g->config->nhosts; i++) {
        const struct gone_answer *a = words[i].proxy;

        if (a && a->names_carriers &&
            gone_share_names_unfenced(gone_answer_share(a, lun), peer->name))
            return true;
    }
    return false;
}

/* Even if it is the only unreachable host. */
static bool
is_silent_carrier(const struct gone *g, const struct gone_word *words,
                  const struct config_host *peer, const char *lun)
{
    return g->any && gone_is(g, peer) && rule_kept(RULE_BOOTED_CLIENT) &&
           is_unfenced_carrier(g, words, peer, lun);
}

/* ---- whom to fence ------------------------------------------------------- */

/* A proxy that tries to register is fencing its own keys.  A second fence could
 * miss a key whose abort is still waiting. */
static bool
is_stuck(const struct gone_share *share, bool blocks)
{
    if (is_overdue(share))
        return true;
    if (strcmp(share->state, "drained") == 0)
        return blocks;
    if (strcmp(share->state, "waiting") != 0 || share->register_failed)
        return false;
    /* A host that has booted without paths cannot fence its old keys.  Over
     * iSCSI they count as orphans. */
    return blocks || (!share->settled && share->orphans > 0);
}

static bool
all_others_answer(const struct gone *g, const struct gone_word *words,
                  const struct config_lun *l, const struct config_host *but)
{
    for (size_t i = 0; i < l->nhosts; i++) {
        const struct config_host *h = l->hosts[i];

        if (h != but && h != g->config->self &&
            !words[h - g->config->hosts].proxy)
            return false;
    }
    return true;
}

static enum gone_cause
cause_of_silence(const struct gone_word *w)
{
    if (w->failure == QUERY_NOT_ASKED)
        return GONE_NOT_ASKED;
    if (w->timed_out || w->off)
        return GONE_SILENT;
    return w->unreachable || w->failure == QUERY_PORT_CLOSED ? GONE_REFUSES
                                                             : GONE_UNVERIFIED;
}

bool
gone_target_of(const struct gone *g, const struct gone_word *words, size_t host,
               const struct config_lun *l, const json_t *line,
               struct gone_target *t)
{
    const struct gone_word *w = &words[host];
    const struct gone_share *share = gone_answer_share(w->proxy, l->name);

    *t = (struct gone_target){
        .host = w->peer,
        .cause = GONE_STUCK,
        .blocks =
            line && !field_true(line, "clear") && !field_true(line, "stale"),
        .off = w->off,
        .off_s = w->off ? w->off_s : 0,
    };
    if (w->proxy) {
        if (!share || *share->defect)
            return false;
        t->carrier = is_overdue(share);
        t->idle_s = share->idle_s;
        return is_stuck(share, t->blocks);
    }
    t->carrier = concerns_but(g, l, w->peer) ||
                 is_unfenced_carrier(g, words, w->peer, l->name);
    if (!g->any && gone_is(g, w->peer) && (!w->alive || !line)) {
        t->cause = GONE_OFF;
        t->off_s = w->proxy_after_s;
        return true;
    }
    t->cause = cause_of_silence(w);
    t->rejects = w->failure == QUERY_REJECTED && !w->off;
    t->resends = g->any && w->peer != g->config->self;
    t->pending = w->was_pending;
    t->sole = all_others_answer(g, words, l, w->peer);
    for (size_t i = 0; !g->any && !gone_is(g, w->peer) && i < g->nhosts; i++)
        t->carries_for += config_lun_has(l, g->hosts[i]);
    return w->off || t->blocks || (g->any && w->peer != g->config->self);
}

/* ---- all of them --------------------------------------------------------- */

/* Texts from elsewhere may have been cut within a character. */
static json_t *
text_or_null(const char *text)
{
    char whole[REASON_MAX - 100]; /* shorter than what was cut before */

    if (!text)
        return json_null();
    field_print(whole, sizeof whole, "%s", text);
    return report_text(whole);
}

static json_t *
line_of(const char *peer, const char *lun, const struct finding *f)
{
    return json_pack("{s:s, s:s, s:b, s:b, s:b, s:o, s:o}", "peer", peer, "lun",
                     lun, "clear", (int)f->clear, "off", (int)f->off, "stale",
                     (int)f->stale, "reason",
                     text_or_null(f->clear ? NULL : f->reason), "advice",
                     text_or_null(advice_texts[f->advice]));
}

json_t *
gone_clear_line(const char *peer, const char *lun)
{
    return line_of(peer, lun, &(struct finding){.clear = true});
}

static bool
may_have_old_keys(const struct gone_share *share)
{
    return share && (*share->defect || share->unfenced);
}

json_t *
gone_lines(const struct gone *g, const struct gone_word *words)
{
    json_t *lines = json_array();

    for (size_t i = 0; lines && i < g->config->nluns; i++) {
        const struct config_lun *l = &g->config->luns[i];

        if (!gone_concerns(g, l))
            continue;
        for (size_t j = 0; j < l->nhosts; j++) {
            const struct config_host *peer = l->hosts[j];
            const struct gone_word *w = &words[peer - g->config->hosts];
            struct finding f;
            bool silent_carrier = is_silent_carrier(g, words, peer, l->name);

            if (!silent_carrier && !asks_about(g, l, peer, w->alive))
                continue;
            /* A dead host that has booted answers only for its old keys. */
            if (!g->any && !concerns_but(g, l, peer) &&
                !may_have_old_keys(gone_answer_share(w->proxy, l->name)))
                continue;
            f = silent_carrier || concerns_but(g, l, peer)
                    ? judge_word(g, words, w, l->name)
                    : judge_known(g, words, w, l->name);
            /* With --any, no host can be added to the command. */
            if (g->any && f.advice == START_OR_OFF)
                f.advice = RESTORE_OR_FORCE;
            field_append(&lines, line_of(peer->name, l->name, &f));
        }
    }
    return lines;
}

/* ---- writes of living hosts ---------------------------------------------- */

/* With fence = drain, an abandoned write can stay for as long as a path is down. */
static bool
is_pending(const struct gone *g, const struct gone_word *w,
           const struct gone_share *share)
{
    const struct config_lun *l;

    if (!g->any || !share || share->pending_s <= w->proxy_after_s ||
        !rule_kept(RULE_PENDING))
        return false;
    l = config_lun(g->config, share->lun);
    return l && l->fence == CONFIG_FENCE_PR &&
           l->reserve != CONFIG_RESERVE_NEVER;
}

bool
gone_has_pending(const struct gone *g, const struct gone_word *w)
{
    for (size_t i = 0; w->proxy && i < w->proxy->nshares; i++)
        if (is_pending(g, w, &w->proxy->shares[i]))
            return true;
    return false;
}

bool
gone_note_pending(const struct gone *g, const struct gone_word *words,
                  json_t *lines)
{
    JSON_EACH(line, lines) {
        const struct config_host *h =
            config_host(g->config, field_text(line, "peer"));
        const struct gone_word *w = &words[h - g->config->hosts];
        const struct gone_share *share =
            gone_answer_share(w->proxy, field_text(line, "lun"));
        struct finding f;

        if (w->failure == QUERY_NOT_ASKED) {
            f = not_clear(REPAIR_OWN, "this host cannot ask it: %s",
                          w->proxy_error);
        } else if (field_true(line, "clear") && is_pending(g, w, share)) {
            f = not_clear(END_STALL,
                          "a write of its plugin %s has not ended, and may be "
                          "a killed VM's",
                          share->pending_client);
            f.stale = share->pending_s < STALLED_S;
        } else {
            continue;
        }
        if (json_object_update_new(
                line, line_of(h->name, field_text(line, "lun"), &f)) < 0)
            return false;
        json_object_del(line, "fenced");
    }
    return true;
}

/* ---- what --force has excused -------------------------------------------- */

enum gone_contact
gone_contact_of(const struct gone *g, const struct gone_word *w)
{
    if (w->proxy)
        return GONE_CONTACT_ANSWER;
    if (w->off || (!g->any && gone_is(g, w->peer) && !w->alive))
        return GONE_CONTACT_NONE;
    if (!w->unreachable || w->failure == QUERY_REJECTED)
        return GONE_CONTACT_UNVERIFIED;
    return w->heard ? GONE_CONTACT_HEARTBEATS : GONE_CONTACT_NONE;
}

double
gone_fault_s(const struct gone *g, const struct gone_word *words, size_t host,
             const char *lun)
{
    const struct gone_word *w = &words[host];
    const struct gone_share *share = gone_answer_share(w->proxy, lun);
    double age_s = INFINITY;

    if (gone_contact_of(g, w) == GONE_CONTACT_NONE)
        return w->unheard_s;
    if (is_pending(g, w, share))
        age_s = share->pending_s;
    for (size_t i = 0; share && i < share->nsessions; i++)
        if (is_departed(g, words, w, lun, &share->sessions[i]))
            age_s = MIN(age_s, share->sessions[i].silent_s);
    return age_s;
}

/* ---- the result ---------------------------------------------------------- */

static bool
all_are(const json_t *lines, const char *key, bool value)
{
    JSON_EACH(line, lines)
        if (field_true(line, key) != value)
            return false;
    return true;
}

bool
gone_clear(const json_t *lines)
{
    return all_are(lines, "clear", true);
}

bool
gone_has_evidence(const json_t *lines)
{
    JSON_EACH(line, lines)
        if (field_has(line, "warning"))
            return false;
    return gone_clear(lines);
}

bool
gone_stale(const json_t *lines)
{
    return !all_are(lines, "stale", false);
}
