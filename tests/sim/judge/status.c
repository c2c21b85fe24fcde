/* SPDX-License-Identifier: BSD-3-Clause */
/* detourctl status must say what the VMs suffer, and nothing without a cause. */
#include "tests/sim/judge/judge.h"
#include "tests/sim/vm.h"

/* The manual's times, and how far the plugin's view may differ. */
#define WARN_AFTER (5 * SECOND)
#define FAIL_AFTER (30 * SECOND)
#define MARGIN     SECOND

#define PATH_DOWN_S      6
#define ASK_AGAIN_S      30
#define ASK_WHILE_CALM_S 5

/* A plugin that has not run knows nothing of that time. */
#define PLUGIN_AWAY                                                            \
    (HOST_FAULTS & ~(PROXY_FAULTS | BIT(SLOW_DISK) | BIT(BAD_DISK)))

enum verdict_word {
    PASSES,
    WARNS,
    FAILS
};

static uint64_t said_fail; /* the hosts whose last status did */
static uint64_t piece_returned[HOSTS_MAX * PLUGINS_MAX]; /* by volume */

void
judge_advice(const char *line, size_t len)
{
    if (len >= 5 && memcmp(line, "fail:", 5) == 0)
        said_fail |= current->host->bit;
}

void
judge_piece(const struct stamp *s)
{
    if (s->zeroes && s->volume)
        piece_returned[s->volume - volumes] = now;
}

/* A real VM sends nothing before it has first opened its disk.  A plugin's trims
 * and zeroes take turns, so all of them progress with any. */
static uint64_t
last_progress(const struct vm_request *r)
{
    uint64_t last = r->vm->opened ? MAX(r->began, r->vm->opened) : now;

    EACH_VM(v) {
        if (lun_op_is_bulk(r->request.op) && v->plugin == r->vm->plugin)
            last = MAX(last, piece_returned[v->volume - volumes]);
    }
    return last;
}

static uint64_t
longest_stall(const struct host *h)
{
    uint64_t longest = 0;

    EACH_VM(v) {
        EACH_REQUEST(r, v) {
            if (v->plugin->host == h && !v->killed &&
                r->state != REQUEST_FREE && now > r->began + WARN_AFTER)
                longest = MAX(longest, now - last_progress(r));
        }
    }
    return longest;
}

static bool
is_stalled(const struct host *h, uint64_t time)
{
    return longest_stall(h) > time + MARGIN &&
           !story_count(PLUGIN_AWAY, h->bit, now - MIN(now, time + MARGIN));
}

static bool
has_path_down(struct host *h)
{
    EACH_PATH(p, h) {
        if (p->state == PATH_OFFLINE)
            return !story_count(PLUGIN_AWAY, h->bit, now - SECOND);
    }
    return false;
}

static enum verdict_word
least_verdict(struct host *h, unsigned down_s)
{
    if (is_stalled(h, FAIL_AFTER))
        return FAILS;
    if (is_stalled(h, WARN_AFTER))
        return WARNS;
    return down_s >= PATH_DOWN_S && has_path_down(h) ? WARNS : PASSES;
}

/* A host that loses power meanwhile has said nothing wrong. */
static enum verdict_word
ask_status(struct host *h)
{
    int code;

    said_fail &= ~h->bit;
    code = detourctl(h, "status");
    if (code == 0)
        return PASSES;
    return code < 0 || (said_fail & h->bit) ? FAILS : WARNS;
}

static void
expect_at_least(struct host *h, enum verdict_word wanted, unsigned down_s)
{
    enum verdict_word said = ask_status(h);

    if (said >= MIN(wanted, least_verdict(h, down_s)))
        return;
    judge_object(FALSE_STATUS, "status %s on %s, but %s",
                 said == PASSES ? "passes" : "only warns", h->name,
                 is_stalled(h, WARN_AFTER) ? "a VM is frozen"
                                           : "a path is down");
}

bool
judge_status_passes(struct host *h, const char *command)
{
    bool may_warn = judge_has_waited(h, WARN_AFTER - MARGIN);

    said_fail &= ~h->bit;
    if (detourctl(h, "%s", command) == 0)
        return true;
    if (site.reserve && !(said_fail & h->bit)) /* it warns of that */
        return true;
    result->alarms += !story_count(~BIT(CALM), ANY_HOST, 0);
    return site.load == LOAD_ZEROES && may_warn;
}

static bool
is_calm(void)
{
    return now > STORY_START && !site.misnumbered &&
           !story_count(~BIT(CALM), ANY_HOST, 0);
}

void *
judge_watch_status(void *host)
{
    struct host *h = host;
    enum verdict_word before = PASSES;
    unsigned down_s = 0, unasked_s = 0;

    for (;; sleep_for(SECOND)) {
        enum verdict_word wanted;

        down_s = has_path_down(h) ? down_s + 1 : 0;
        wanted = least_verdict(h, down_s);
        unasked_s++;
        if (wanted > before || (wanted > PASSES && unasked_s >= ASK_AGAIN_S)) {
            unasked_s = 0;
            expect_at_least(h, wanted, down_s);
        } else if (unasked_s % ASK_WHILE_CALM_S == 0 && is_calm() &&
                   now > STORY_START + WARN_AFTER &&
                   !judge_status_passes(h, "status") && is_calm()) {
            judge_object(FALSE_STATUS,
                         "status does not pass on %s, without a fault",
                         h->name);
        }
        before = wanted;
    }
    return NULL;
}
