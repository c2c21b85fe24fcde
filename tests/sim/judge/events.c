/* SPDX-License-Identifier: BSD-3-Clause */
/* Counts failovers, fences, new keys and resets, and remembers when each host
 * last had an event that the judges ask about. */
#include "tests/sim/judge/judge.h"
#include "tests/sim/san/array.h"

static uint64_t events[HOSTS_MAX][LUNS][EVENT_KINDS];
static unsigned counts[HOSTS_MAX][LUNS][EVENT_KINDS];
static uint64_t carriers[HOSTS_MAX];

static struct route_seen {
    const struct process *process;
    unsigned connections;
    unsigned long long generation;
    uint64_t failed_over;
} routes[HOSTS_MAX][PLUGINS_MAX];

void
judge_note(const struct host *h, unsigned lun, enum event_kind e)
{
    events[h->index][lun][e] = now > STORY_START ? now : 0;
    counts[h->index][lun][e]++;
}

unsigned
judge_count(uint64_t among, unsigned lun, enum event_kind e)
{
    unsigned n = 0;

    EACH_HOST(h) {
        n += among & h->bit ? counts[h->index][lun][e] : 0;
    }
    return n;
}

uint64_t
judge_last(const struct host *h, unsigned lun, enum event_kind e)
{
    return events[h->index][lun][e];
}

uint64_t
judge_carriers(const struct host *h)
{
    return carriers[h->index];
}

void
judge_command(const struct command *c)
{
    result->commands++;
    result->pr_in += c->op == OP_PR_IN;
    result->pr_out += c->op == OP_PR_OUT;
}

/* ---- failovers ---- */

static struct route_seen *
route_of(const struct service *plugin)
{
    struct route_seen *r =
        &routes[plugin->host->index][plugin - plugin->host->plugins];

    if (r->process != plugin->process)
        *r = (struct route_seen){.process = plugin->process};
    return r;
}

void
judge_session_opened(struct host *peer, const char *export_name)
{
    struct route_seen *r = route_of(current->service);
    const char *word = strstr(export_name, "generation=");
    unsigned long long generation =
        word ? strtoull(strchr(word, '=') + 1, NULL, 10) : 0;
    struct host *h = current->host;

    if (site.misnumbered && site.fence == FENCE_PR &&
        (h == &hosts[1] || peer == &hosts[1]))
        judge_fail(WRONG_DATA,
                   "%s uses %s, but a fence would miss the keys of h2", h->name,
                   peer->name);
    r->connections++;
    if (generation == r->generation)
        return;
    r->generation = generation;
    r->failed_over = now;
    result->failovers++;
    result->spared_failovers += story_spares(current->service->lun);
    carriers[h->index] |= peer->bit;
    judge_note(h, current->service->lun, FAILED_OVER);
}

void
judge_session_closed(void)
{
    route_of(current->service)->connections--;
}

bool
judge_is_redirected(const struct service *plugin)
{
    return route_of(plugin)->connections > 0;
}

uint64_t
judge_last_failover(const struct service *plugin)
{
    return route_of(plugin)->failed_over;
}

/* ---- keys ---- */

void
judge_key(struct host *h, unsigned lun, uint64_t key)
{
    static uint64_t latest[HOSTS_MAX][LUNS];

    result->new_keys += key != latest[h->index][lun];
    latest[h->index][lun] = key;
    judge_note(h, lun, CHANGED_KEY);
}

void
judge_fence(struct host *by, struct host *victim, unsigned lun)
{
    if (by == victim) {
        result->own_fences++;
        return;
    }
    result->fences++;
    result->fenced |= victim->bit;
    judge_note(victim, lun, WAS_FENCED);
    judge_progress(victim, lun);
}

void
judge_reset(const struct task *t)
{
    if (t->path->side == CONTROL) {
        result->control_resets++;
        return;
    }
    result->resets++;
    result->linux_resets += t->command.by_kernel;
}
