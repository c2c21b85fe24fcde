/* SPDX-License-Identifier: BSD-3-Clause */
/* One run from start to end: recovery must end, and status must then pass. */
#include <unistd.h>

#include "tests/sim/judge/judge.h"
#include "tests/sim/net/tcp.h"
#include "tests/sim/san/array.h"
#include "tests/sim/twin.h"
#include "tests/sim/vm.h"

/* The hold-down before a failback doubles up to five minutes. */
#define RECOVERY_LIMIT (420 * SECOND)
#define STORY_LIMIT    (1200 * SECOND)
#define QUIET          (3 * SECOND)

struct result *result;
uint64_t judge_ignores;

/* NULL unless coverage is measured. */
__attribute__((weak)) void __gcov_dump(void);

_Noreturn static void
finish(void)
{
    result->hash = trace_hash() ^ dice(BIT(32));
    result->duration = result->duration ?: now - MIN(now, STORY_START);
    if (__gcov_dump)
        __gcov_dump();
    _exit(0);
}

static void
note_finding(enum finding f, const char *format, va_list ap)
{
    if ((judge_ignores & BIT(f)) || (result->finding && f >= result->finding))
        return;
    result->finding = f;
    vsnprintf(result->text, sizeof result->text, format, ap);
    trace_print("FAILED: %s", result->text);
}

void
judge_fail(enum finding f, const char *format, ...)
{
    va_list ap;

    va_start(ap, format);
    note_finding(f, format, ap);
    va_end(ap);
    finish();
}

void
judge_object(enum finding f, const char *format, ...)
{
    va_list ap;

    va_start(ap, format);
    note_finding(f, format, ap);
    va_end(ap);
}

bool
allow(enum allowance a)
{
    result->allowances |= BIT(a);
    return a != NOT_ALLOWED;
}

bool
judge_has_waited(const struct host *h, uint64_t time)
{
    EACH_VM(v) {
        EACH_REQUEST(r, v) {
            if (v->plugin->host == h && !v->killed &&
                r->state != REQUEST_FREE && now > r->began + time)
                return true;
        }
    }
    return false;
}

static const char *
unrest_of_paths(struct host *h, unsigned lun)
{
    EACH_PATH(p, h) {
        if (p->state != PATH_RUNNING || p->in_map[lun].failed)
            return "a path is down";
        if (site.fence == FENCE_PR &&
            ((!reservations[lun].type && !site.reserve) ||
             (!keys_of(p, lun) && !keys_were_left_behind(p, lun) &&
              !(judge_last(h, lun, KEY_REFUSED) && allow(ALLOW_REFUSED_KEY)))))
            return "a key or the reservation is missing";
    }
    if (now < judge_last(h, lun, CHANGED_KEY) + QUIET)
        return "its key keeps changing";
    return NULL;
}

/* returns: why the host has not recovered, or NULL */
static const char *
unrest_of(struct host *h)
{
    EACH_LUN(lun) {
        const char *unrest = unrest_of_paths(h, lun);

        if (unrest)
            return unrest;
    }
    EACH_PLUGIN(s, h) {
        if (!s->router || judge_is_redirected(s))
            return "a plugin does not use the local paths";
    }
    EACH_VM(v) {
        if (v->killed && v->plugin->host == h)
            return "a VM cannot be restarted";
    }
    return NULL;
}

static const char *
waiting_of(struct host *h)
{
    return judge_has_waited(h, 200 * MS) ? "a request waits" : NULL;
}

static bool
no_host_has(const char *(*symptom_of)(struct host *), bool must)
{
    EACH_HOST(h) {
        const char *symptom = symptom_of(h);

        if (symptom && must) {
            detourctl(h, "status --long");
            judge_fail(STUCK, "%s does not recover: %s", h->name, symptom);
        }
        if (symptom)
            return false;
    }
    return true;
}

static bool
status_passes(bool must)
{
    EACH_HOST(h) {
        if (site.misnumbered || site.reserve || /* it warns of these */
            judge_status_passes(h, must ? "status --long" : "status"))
            continue;
        if (must)
            judge_fail(FALSE_STATUS, "status does not pass on %s", h->name);
        return false;
    }
    return true;
}

/* Routes, keys and status must recover under the full load.  The wiping then ends,
 * because it can keep requests waiting without any fault. */
static bool
has_recovered(bool must)
{
    if (!no_host_has(unrest_of, must))
        return false;
    if (site.load == LOAD_ZEROES) {
        if (!status_passes(must))
            return false;
        site.load = LOAD_SMALL;
    }
    return no_host_has(waiting_of, must) && status_passes(must);
}

/* A burst can leave minutes of queued writes, with plain multipath too. */
static bool
recovery_is_overdue(uint64_t story_ended)
{
    return now > MAX(story_ended, twins_burst_ended) + RECOVERY_LIMIT;
}

/* The control's waits must not end because detour has recovered. */
static void
await_control(void)
{
    uint64_t until = now + RECOVERY_LIMIT;

    EACH_VM(v) {
        v->paused = true;
    }
    while (twins_note_waits() && now < until)
        sleep_for(100 * MS);
}

static void *
limit_story(void *unused UNUSED)
{
    uint64_t end = 0;

    for (size_t i = 0; i < story.n; i++)
        end = MAX(end, story.faults[i].start + story.faults[i].length);
    sleep_for(end + STORY_LIMIT);
    judge_fail(STUCK, "a command of detourctl does not succeed");
}

void *
judge_run(void *unused UNUSED)
{
    struct volume *volume = volumes;
    uint64_t ended;

    tcp_start();
    hosts_start();
    sleep_for(STORY_START - SECOND);
    EACH_HOST(h) {
        EACH_PLUGIN(s, h) {
            vm_start(volume++, s);
        }
        spawn(&world, judge_watch_status, h);
    }
    sleep_for(SECOND);
    *result = (struct result){0};
    waits_start();
    spawn(&world, limit_story, NULL);
    story_play();
    ended = now;
    do
        sleep_for(SECOND + (now - ended) / 16);
    while (!(judge_ignores & BIT(STUCK) && now > ended + QUIET) &&
           !has_recovered(recovery_is_overdue(ended)));
    result->duration = now - STORY_START;
    await_control();
    finish();
}
