/* SPDX-License-Identifier: BSD-3-Clause */
/* Asks the LUN whether a recovery is in progress. */
#include "plugin/route/recovery.h"

#include <sys/param.h>

#include "common/clock.h"
#include "common/timers.h"

#define KEY_MOST_MS 60000
#define GAP_MS      4000 /* between two new keys */
#define CHANGE_MS   800  /* at most, so that a failover precedes guests' 30 s */
#define LOGIN_MS    3000 /* a path that returns reports a unit attention too */
#define REPEAT_MS   65000 /* open-iscsi extends the command timeout once */
#define BRIEF_MS    2000  /* every peer notices a longer outage */
#define PROBE_MS    500   /* for the verdict to follow Linux */

bool
recovery_of_key(struct lun *l, struct monitor *monitor, uint64_t since_ms)
{
    struct monitor_status m;
    uint64_t refill_ms;

    monitor_get(monitor, &m);
    if (verdict_is(&m.verdict, VERDICT_GONE) || m.lun.logged_in ||
        m.lun.keyless_path[0] || clock_ms() > since_ms + KEY_MOST_MS)
        return false;
    monitor_read_keys(monitor);
    /* A peer would reset the LUN, and then wait for the same write. */
    if (m.lun.aborting && verdict_usable(&m.verdict))
        return true;
    /* Commands that end in a conflict take time too, but change no key. */
    if (m.lun.changed_ms + GAP_MS >= since_ms &&
        clock_ms() < since_ms + (uint64_t)TIMERS_REGISTER_COMMANDS *
                                    MIN(m.lun.change_ms, CHANGE_MS))
        return true;
    /* Another process may have held the host's lock since this one began. */
    refill_ms = lun_refill_ms(l) ?: since_ms;
    /* A longer queue has longer gaps. */
    return clock_ms() <
           refill_ms + GAP_MS + (refill_ms - MIN(since_ms, refill_ms));
}

bool
recovery_of_path(struct lun *l, const struct verdict *v, uint64_t *down_ms)
{
    uint64_t now_ms = clock_ms();

    if (!verdict_is(v, VERDICT_GONE) || now_ms > v->since_ms + BRIEF_MS)
        return false;
    if (!lun_paths_are_down(l))
        return *down_ms && now_ms < *down_ms + PROBE_MS;
    *down_ms = now_ms;
    return false;
}

bool
recovery_of_request(const struct monitor_status *m, uint64_t age_ms)
{
    uint64_t attention_ms = m->lun.attention_ms, now_ms = clock_ms();

    return age_ms > 0 && attention_ms > m->verdict.bad_ms + LOGIN_MS &&
           now_ms <= attention_ms + age_ms && age_ms < REPEAT_MS;
}
