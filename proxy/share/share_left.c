/* SPDX-License-Identifier: BSD-3-Clause */
/* Ends the writes that a departed client has left behind, by having a peer fence
 * this host.  Cluster software that knows nothing of detour recovers a dead
 * host's data after a minute or more.
 *
 *   t=0    the client's host dies, and its write hangs on this host's paths
 *   t=5    its session counts as departed                        SILENT_MS
 *   t=15   a peer is asked for the fence                         PATIENCE_MS
 *
 * A serving keeper looks every 5 s, which can add to both steps.
 * This host's VMs pause, so it is fenced once, however long the writes stay.
 *
 * The same ends the last writes of a plugin that has stopped, once a start on another
 * host waits for them. */
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "common/link/query.h"
#include "common/log.h"
#include "common/rules.h"
#include "proxy/share/share_impl.h"

#define SILENT_MS    5000
#define PATIENCE_MS  10000
#define ASK_AGAIN_MS 5000
constexpr uint64_t WANTED_MS = 60000;

static bool
has_text(const json_t *o, const char *key, const char *text)
{
    const char *value = json_string_value(json_object_get(o, key));

    return value && strcmp(value, text) == 0;
}

/* returns: the peer to order the fence from, or NULL.  *fenced becomes true if
 *          one has completed that began after since_ms. */
static const struct config_host *
choose_fencer(struct share *s, const struct export_name *name,
              uint64_t since_ms, bool *fenced)
{
    double since_s = (double)(clock_ms() - since_ms) / 1000;
    const struct config_host *fencer = NULL;
    struct query queries[LUN_MEMBERS_MAX];
    struct lun_status st;
    bool wait = false;
    size_t n = 0;

    for (size_t i = 0; i < s->config->nhosts; i++)
        if (s->config->hosts[i] != s->hosts->self)
            queries[n++] = (struct query){
                .host = s->config->hosts[i], .names = name, .nnames = 1};
    query_ask(s->hosts, queries, n);
    lun_get_status(s->lun, &st);
    for (size_t i = 0; i < n; i++) {
        json_auto_t *answer = query_json(&queries[i], 0);
        const json_t *last = json_object_get(answer, "fence");

        json_decref(queries[i].texts);
        if (!json_is_true(json_object_get(answer, "ready")) ||
            (st.known && !has_text(answer, "id", st.id)))
            continue;
        fencer = fencer ? fencer : queries[i].host;
        if (has_text(last, "state", "done"))
            *fenced |=
                json_number_value(json_object_get(last, "age_s")) <= since_s;
        else if (last) /* it is running, or has just failed */
            wait = true;
    }
    return wait || *fenced ? NULL : fencer;
}

static void *
ask_for_fence(void *opaque)
{
    struct share *s = opaque;
    uint64_t since_ms = LOCKED(&s->lock, s->behind.since_ms);
    struct export_name name = {.ask = EXPORT_ASK_FENCED, .nfence = 1};
    struct query order = {.names = &name, .nnames = 1};
    bool fenced = false;

    snprintf(name.lun, sizeof name.lun, "%s", s->config->name);
    snprintf(name.fence[0], sizeof name.fence[0], "%u:%s",
             s->hosts->self->number, s->hosts->self->name);
    order.host = choose_fencer(s, &name, since_ms, &fenced);
    if (order.host && since_ms &&
        LOCKED(&s->lock, s->behind.since_ms == since_ms)) {
        log_warning("lun %s: writes of a departed client have not completed: "
                    "asking %s to fence this host",
                    s->config->name, order.host->name);
        name.ask = EXPORT_ASK_FENCE;
        name.keyless = LOCKED(&s->lock, s->behind.plugin[0] != '\0');
        query_ask(s->hosts, &order, 1);
        json_decref(order.texts);
    }
    SCOPED_LOCK(&s->lock);
    if (s->behind.since_ms == since_ms)
        s->behind.ask_ms = fenced ? CLOCK_NEVER : clock_ms() + ASK_AGAIN_MS;
    s->behind.asking = false;
    pthread_cond_broadcast(&s->changed);
    return NULL;
}

/* Writes that the kernel has failed, and those of a killed predecessor, are in
 * no session.  A proxy that can register fences them itself. */
static bool
holds_departed_locked(const struct share *s, const struct lun_status *st)
{
    for (const struct session *x = s->sessions.sessions; x; x = x->next)
        if (lun_tally_count(x->tally) > 0 && session_silent_ms(x) >= SILENT_MS)
            return true;
    return s->marked && (st->spoiled || !s->serve.settled) &&
           (s->pathless || s->drain || st->orphans > 0);
}

/* The kernel keeps the writes of /dev/detour/LUN, and the next plugin sends them
 * again.  No fence ends those. */
static bool
has_device(const struct share *s)
{
    char path[PATH_MAX];
    struct stat st;

    snprintf(path, sizeof path, "/dev/detour/%s", s->config->name);
    return lstat(path, &st) == 0 || errno != ENOENT;
}

void
share_left_note_question(struct share *s)
{
    LOCKED(&s->lock, s->behind.wanted_ms = clock_ms() + WANTED_MS);
}

void
share_left_follow_locked(struct share *s)
{
    bool fenced = s->behind.plugin[0] && s->behind.since_ms &&
                  s->behind.ask_ms == CLOCK_NEVER && !has_device(s);
    char plugin[PENDING_NAME_MAX];
    bool changed;

    if (s->config->fence != CONFIG_FENCE_PR ||
        s->config->reserve == CONFIG_RESERVE_NEVER)
        return;
    if (fenced)
        share_carried_add_locked(s);
    pthread_mutex_unlock(&s->lock);
    changed = pending_find_stopped(s->hosts, s->config->name, fenced, plugin);
    pthread_mutex_lock(&s->lock);
    memcpy(s->behind.plugin, plugin, sizeof plugin);
    if (changed) /* an earlier fence does not count */
        s->behind.since_ms = 0;
}

void
share_left_tend_locked(struct share *s, const struct lun_status *st)
{
    uint64_t now_ms = clock_ms();
    bool awaited =
        s->behind.plugin[0] && now_ms < s->behind.wanted_ms && !has_device(s);

    if (s->config->fence != CONFIG_FENCE_PR || !rule_kept(RULE_LEFT_BEHIND) ||
        !(awaited || holds_departed_locked(s, st))) {
        s->behind.since_ms = 0;
    } else if (!s->behind.since_ms) {
        s->behind.since_ms = now_ms;
        s->behind.ask_ms = now_ms + PATIENCE_MS;
    } else if (now_ms >= s->behind.ask_ms && !s->behind.asking) {
        s->behind.asking = thread_start(NULL, ask_for_fence, s) == 0;
    }
}
