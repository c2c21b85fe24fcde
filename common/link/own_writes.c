/* SPDX-License-Identifier: BSD-3-Clause */
/* Reads the answers of proxy/share/share_fence.h about this host. */
#include "common/link/own_writes.h"

#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/link/query.h"

/* VMs are waiting, so a silent host is done without. */
constexpr unsigned TIMEOUT_MS = 500;

/* The host's other processes can take new keys during a wait. */
constexpr json_int_t LATER_EPOCHS = 16;

/* One proxy's answer. */
struct answer {
    const struct config_host *host;
    bool ready, has_key; /* it can fence; this host has a key */
    bool fences;         /* it is fencing this host */
    bool unreserved;
    json_int_t aborted;
    double reset_s; /* since its last completed reset began; negative: none */
    bool reset_is_due, resets;
};

static bool
parse(json_t *text, const char *id, struct answer *a)
{
    const char *its_id = "", *state = "", *reset = "";
    json_t *abort = json_object_get(text, "abort");
    int ready = 0, has_key = 0;

    *a = (struct answer){.reset_s = -1, .unreserved = abort != nullptr};
    if (json_unpack(text, "{s:s, s?F, s?s, s:[{s:b, s?I}]}", "id", &its_id,
                    "reset_s", &a->reset_s, "reset", &reset, "hosts", "key",
                    &has_key, "aborted", &a->aborted) < 0 ||
        json_unpack(abort ?: text, "{s:b, s?{s:s}}", "ready", &ready, "fence",
                    "state", &state) < 0)
        return false;
    a->ready = ready;
    a->has_key = has_key;
    a->fences = strcmp(state, "running") == 0;
    a->reset_is_due = strcmp(reset, "due") == 0;
    a->resets = strcmp(reset, "running") == 0;
    return id[0] && strcmp(its_id, id) == 0;
}

/* The answer was made after asked_ms.  Its clock may be a little slower than ours. */
static void
add_reset(struct own_writes *w, const struct answer *a, uint64_t asked_ms)
{
    double age_ms = a->reset_s * 1010;

    if (age_ms >= 0 && age_ms < (double)asked_ms)
        w->reset_ms = MAX(w->reset_ms, asked_ms - (uint64_t)age_ms);
}

/* A reinstalled host starts at a random epoch, and a peer that has not read its new key
 * still reports an old one. */
static bool
covers_key(const struct own_writes *w, json_int_t epoch)
{
    return epoch >= w->epoch && epoch < w->epoch + LATER_EPOCHS;
}

/* An abort that an idle peer did not report has begun after that question. */
static void
add_abort(struct own_writes *w, const struct answer *a, struct idle_peer *idle,
          uint64_t asked_ms)
{
    uint64_t after_ms = a->aborted != idle->aborted ? idle->seen_ms : 0;

    if (a->aborted > w->aborted && covers_key(w, a->aborted) &&
        (!a->unreserved || after_ms)) {
        w->aborted = (uint32_t)a->aborted;
        w->ordered_ms = after_ms;
    }
    if (a->ready && a->has_key && !a->fences)
        *idle = (struct idle_peer){a->unreserved ? asked_ms : 0, a->aborted};
}

/* Of the hosts that need a reset, the one with the lowest number sends it. */
static unsigned
find_resetter(const struct answer *answers, size_t n, unsigned self)
{
    for (const struct answer *a = answers; a < answers + n; a++)
        if (a->resets || (a->reset_is_due && a->host->number < self))
            return a->host->number;
    return 0;
}

/* All hosts ask the same peer, so that they do not fence each other's fencers.  Once
 * the key is gone, only the peer that has removed it has news. */
static const struct answer *
find_fencer(const struct answer *answers, size_t n, unsigned turn)
{
    const struct answer *able[EXPORT_FENCE_MAX];
    size_t nable = 0;

    for (const struct answer *a = answers; a < answers + n; a++) {
        if (a->fences && !a->has_key)
            return a;
        if (a->ready && a->has_key)
            able[nable++] = a;
    }
    return nable > 0 ? able[turn % nable] : nullptr;
}

static void
order_abort(const struct config *c, const struct answer *fencer,
            struct export_name name)
{
    struct query order = {.host = fencer->host,
                          .names = &name,
                          .nnames = 1,
                          .timeout_ms = TIMEOUT_MS};

    name.ask = fencer->unreserved ? EXPORT_ASK_ABORT : EXPORT_ASK_FENCE;
    query_ask(c, &order, 1);
    json_decref(order.texts);
}

/* returns: how many peers have answered about this LUN */
static size_t
collect(const struct config *c, const struct config_lun *l,
        const struct export_name *name, const struct own_writes *w,
        struct answer *answers)
{
    struct query queries[EXPORT_FENCE_MAX];
    size_t asked = 0, n = 0;

    for (size_t i = 0; i < MIN(l->nhosts, EXPORT_FENCE_MAX); i++)
        if (l->hosts[i] != c->self &&
            (!w->follows || w->follows == l->hosts[i]->number))
            queries[asked++] = (struct query){.host = l->hosts[i],
                                              .names = name,
                                              .nnames = 1,
                                              .timeout_ms = TIMEOUT_MS};
    query_ask(c, queries, asked);
    for (struct query *q = queries; q < queries + asked; q++) {
        json_auto_t *text = query_json(q, 0);

        json_decref(q->texts);
        if (parse(text, w->id, &answers[n]))
            answers[n++].host = q->host;
    }
    return n;
}

void
own_writes_ask(const struct config *c, const struct config_lun *l,
               struct own_writes *w)
{
    struct export_name name = {.ask = EXPORT_ASK_FENCED, .nfence = 1};
    struct answer answers[EXPORT_FENCE_MAX];
    uint64_t asked_ms = clock_real_ms();

    snprintf(name.lun, sizeof name.lun, "%s", l->name);
    snprintf(name.fence[0], sizeof name.fence[0], "%u:%s", c->self->number,
             c->self->name);
    size_t n = collect(c, l, &name, w, answers);

    for (const struct answer *a = answers; a < answers + n; a++) {
        add_abort(w, a, &w->idle[a->host - c->hosts], asked_ms);
        add_reset(w, a, asked_ms);
    }
    if (!w->epoch) {
        w->follows = find_resetter(answers, n, c->self->number);
        return;
    }
    const struct answer *fencer = find_fencer(answers, n, w->turn);
    /* The host's other processes get until the next call to see that peer idle. */
    bool too_early = fencer && fencer->unreserved && !w->follows;

    w->follows = fencer ? fencer->host->number : 0;
    w->aborting = fencer && (fencer->fences || w->orders);
    if (w->aborting && !too_early && !fencer->fences && w->aborted < w->epoch &&
        !covers_key(w, fencer->aborted))
        order_abort(c, fencer, name);
}
