/* SPDX-License-Identifier: BSD-3-Clause */
/* Measures each host's longest wait, with detour and with plain multipath. */
#include "tests/sim/judge/judge.h"
#include "tests/sim/san/array.h"
#include "tests/sim/twin.h"
#include "tests/sim/vm.h"

#define TICK          (100 * MS)
#define NOTICEABLE    (2 * SECOND)

uint64_t waits_since_ms;

/* The waits of a host's requests overlap, and count once. */
static void
note_frozen(const struct host *h, unsigned side, uint64_t began)
{
    static uint64_t counted[LUNS][HOSTS_MAX];
    uint64_t from = MAX(began + NOTICEABLE, counted[side][h->index]);

    if (now <= from)
        return;
    result->frozen[side][h->index] += now - from;
    counted[side][h->index] = now;
}

void
waits_note(const struct host *h, unsigned lun, uint64_t began)
{
    unsigned side = side_of(lun);
    uint64_t *longest = &result->longest[side][h->index];

    began = MAX(MAX(began, h->booted), STORY_START + waits_since_ms * MS);
    note_frozen(h, side, began);
    if (now > began)
        *longest = MAX(*longest, now - began);
    if (now > began && side == DETOUR && story_spares(lun))
        result->spared_wait = MAX(result->spared_wait, now - began);
}

static void
note_slow_keys(void)
{
    const struct task *t;

    TAILQ_FOREACH(t, &tasks, entry)
        if ((t->command.op == OP_PR_OUT || t->command.op == OP_PR_IN) &&
            t->arrived && !t->ended && task_is_connected(t) &&
            now > t->sent + 2500 * MS)
            judge_note(t->path->host, t->command.lun, KEYS_WERE_SLOW);
}

/* A request counts even if it never completes. */
static void *
watch(void *unused)
{
    for (;; sleep_for(TICK)) {
        note_slow_keys();
        twins_note_waits();
        EACH_VM(v) {
            EACH_REQUEST(r, v) {
                if (r->state != REQUEST_FREE && !v->killed &&
                    v->plugin->host->on)
                    waits_note(v->plugin->host, v->volume->lun, r->began);
            }
        }
    }
    return unused;
}

void
waits_start(void)
{
    spawn(&world, watch, NULL);
}
