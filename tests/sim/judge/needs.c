/* SPDX-License-Identifier: BSD-3-Clause */
/* Counts failovers, fences, new keys and resets, and asks for their causes.
 * A fault that all hosts share is no cause to set one host against another. */
#include "tests/sim/judge/judge.h"

#define ORDERS (BIT(REDIRECT) | BIT(DRILL))

static uint64_t events[HOSTS_MAX][EVENT_KINDS];
static uint64_t carriers[HOSTS_MAX], asked[HOSTS_MAX];

static struct route_seen {
    const struct process *process;
    unsigned connections;
    unsigned long long generation;
} routes[HOSTS_MAX][PLUGINS_MAX];

void
judge_note(const struct host *h, enum event_kind e)
{
    events[h->index][e] = now > STORY_START ? now : 0;
}

uint64_t
judge_last(const struct host *h, enum event_kind e)
{
    return events[h->index][e];
}

uint64_t
judge_carriers(const struct host *h)
{
    return carriers[h->index];
}

void
judge_paths(struct host *h)
{
    bool any_works = false;

    EACH_PATH(p, h) {
        if (p->state == PATH_OFFLINE || p->in_map[DETOUR].failed)
            judge_note(h, PATH_FAILED);
        else
            any_works |= p->state == PATH_RUNNING;
    }
    if (!any_works)
        judge_note(h, HAD_NO_PATH);
}

void
judge_command(const struct command *c)
{
    result->commands++;
    result->pr_in += c->op == OP_PR_IN;
    result->pr_out += c->op == OP_PR_OUT;
}

static bool
keys_were_lost(void)
{
    return story_count(BIT(FORGET) |
                           (site.aptpl == APTPL_KEEPS ? 0 : BIT(RESTART)),
                       ANY_HOST, 0);
}

bool
judge_may_need_key(const struct host *h)
{
    return keys_were_lost() || judge_last(h, WAS_FENCED) ||
           judge_last(h, REQUEST_FAILED) || judge_last(h, CHOSE_A_PEER) ||
           (site_fences_paths() && judge_last(h, PATH_FAILED));
}

/* Two shared faults can overlap on one host, and miss each other on another. */
static bool
alone_had_no_path(const struct host *h)
{
    if (!judge_last(h, HAD_NO_PATH) || story_count(PATH_FAULTS, h->bit, 0) < 2)
        return false;
    EACH_HOST(other) {
        if (!judge_last(other, HAD_NO_PATH))
            return true;
    }
    return false;
}

/* It has had no local I/O for a long time, since another fault ended its route. */
static bool
must_register_on_hung_port(const struct host *h)
{
    return story_count(ANY_FAULT, h->bit, 0) > 1 &&
           (judge_last(h, HAD_NO_PATH) || keys_were_lost()) &&
           judge_last(h, COMMAND_HUNG) &&
           now < judge_last(h, COMMAND_HUNG) + 10 * SECOND;
}

static bool
peer_has_missed_a_fault(const struct host *h)
{
    for (const struct fault *f = story.faults; f < story.faults + story.n; f++)
        if (f->began && (f->hosts & h->bit) &&
            (BIT(f->kind) & (PATH_FAULTS | BIT(RESTART) | BIT(TRANSITION))) &&
            story_count_own(POWER_FAULTS | PROXY_FAULTS | PATH_FAULTS, ~h->bit,
                            f->began - SECOND))
            return true;
    return false;
}

/* Has anything happened that sets this host apart from the others? */
static bool
is_hit(const struct host *h)
{
    if (peer_has_missed_a_fault(h))
        return allow(ALLOW_PEER_WAS_AWAY);
    if (judge_last(h, KEY_REFUSED) || must_register_on_hung_port(h))
        return allow(ALLOW_MUST_REGISTER);
    return story_count_own(PATH_FAULTS | HOST_FAULTS | ORDERS, h->bit, 0) ||
           judge_last(h, WAS_FENCED) || alone_had_no_path(h) ||
           (result->resets && site.aborts == ABORTS_SILENT) ||
           (site.transport == NVME &&
            story_count(KINDS(CUT, UNPLUG) | BIT(STALL), h->bit, 0) &&
            site.paths > 1 && allow(ALLOW_NVME_SWITCH));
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
judge_session_asked(const struct host *peer)
{
    asked[current->host->index] |= peer->bit;
}

uint64_t
judge_asked(const struct host *h)
{
    return asked[h->index];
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
    result->failovers++;
    carriers[h->index] |= peer->bit;
    if (!is_hit(h))
        judge_object(NEEDLESS, "failover of %s to %s", h->name, peer->name);
    judge_note(h, FAILED_OVER);
    judge_note(peer, CARRIED);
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

/* ---- keys ---- */

void
judge_key(struct host *h, uint64_t key)
{
    static uint64_t latest[HOSTS_MAX];

    result->new_keys += key != latest[h->index];
    latest[h->index] = key;
    judge_note(h, CHANGED_KEY);
    if (now > STORY_START && !is_hit(h) && !keys_were_lost() &&
        !judge_last(h, REQUEST_FAILED) &&
        !(site_fences_paths() && judge_last(h, PATH_FAILED)))
        judge_object(NEEDLESS,
                     "new key of %s, whose kernel has failed no request",
                     h->name);
}

/* A plugin records a peer before it uses it, so its successor suspects that peer. */
static bool
crashed_in_a_failover(void)
{
    EACH_HOST(h) {
        if (judge_last(h, CHOSE_A_PEER) && story_count(CRASHES, h->bit, 0))
            return true;
    }
    return false;
}

static bool
may_fence(const struct host *victim)
{
    bool starts =
        story_count(BIT(START_VM) | BIT(DEATH) | BIT(VANISH), ANY_HOST, 0);
    unsigned outages = 0;

    EACH_HOST(h) {
        outages += story_count(NETWORK_FAULTS | HOST_FAULTS, h->bit, 0);
    }
    outages -= story_count(BIT(SPLIT), ANY_HOST, 0); /* each misses one other */
    if (is_hit(victim))
        return true;
    if ((judge_last(victim, CARRIED) || crashed_in_a_failover()) &&
        story_count(ANY_FAULT, ANY_HOST, 0) > 1)
        return allow(ALLOW_FENCED_HOST);
    return starts && outages && (outages > 1 || site_aborts_cheaply()) &&
           allow(ALLOW_START_FENCES);
}

void
judge_fence(struct host *by, struct host *victim)
{
    if (by == victim) {
        result->own_fences++;
        return;
    }
    result->fences++;
    if (!may_fence(victim))
        judge_object(NEEDLESS, "fence of %s by %s", victim->name, by->name);
    judge_note(victim, WAS_FENCED);
}

/* A fault may cost each plugin that it hits a failover and a failback. */
static unsigned
most_resets(void)
{
    unsigned hits = 0;

    EACH_HOST(h) {
        hits += story_count(ANY_FAULT, h->bit, 0);
    }
    return 2 * site.plugins * hits;
}

/* It takes two faults to fence a host that has just lost a key. */
void
judge_reset(struct host *by)
{
    unsigned losses =
        story_count(ANY_FAULT & ~(KINDS(BUSY, SLOW) | BIT(FULL) |
                                  BIT(BAD_FLUSH) | BIT(TRANSITION)),
                    ANY_HOST, 0);

    result->resets++;
    if (now > STORY_START && result->resets > most_resets())
        judge_object(NEEDLESS, "%u LUN RESETs, the last by %s", result->resets,
                     by->name);
    else if (site_needs_reset() || site.preempt == PREEMPT_FAILS ||
             keys_were_lost() || losses > 1)
        allow(ALLOW_RESET);
    else
        judge_object(NEEDLESS, "LUN RESET by %s", by->name);
}
