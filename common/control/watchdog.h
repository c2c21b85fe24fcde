/* SPDX-License-Identifier: BSD-3-Clause */
/* Kills this process when it is stopped or its loops hang; systemd restarts it.
 *
 * WatchdogSec= is a plain timer on CLOCK_MONOTONIC (service_start_watchdog in
 * systemd's src/core/service.c).  It can kill a healthy process after a pause of
 * the whole host, or while it waits for a page from a slow disk.  Instead we count
 * looks, one per second, that each show a hang.  WATCHDOG=trigger in place of the
 * signal would need NotifyAccess=all, because a stopped process cannot send it.
 *
 * A loop hangs if it begins no new turn, and its thread spins or waits for another
 * thread.  A wait in any other system call, such as poll, never counts. */
#ifndef DETOUR_COMMON_WATCHDOG_H
#define DETOUR_COMMON_WATCHDOG_H

#include <stdatomic.h>
#include <sys/queue.h>
#include <sys/types.h>

/* Private, but in its thread's memory. */
struct watchdog_loop {
    const char *name;
    pid_t thread;      /* 0: there is no watchdog */
    unsigned rest_ms;  /* see watchdog_join */
    atomic_uint looks; /* in a row that found this turn hanging */
    LIST_ENTRY(watchdog_loop) entry;
};

/* watchdog_start - does nothing unless $DETOUR_WATCHDOG is a time, such as 15s.
 * A privileged helper that is stopped for that time is continued.  Failures are
 * only logged.
 *
 * threads: it forks, so call it once, early, and after dropping privileges
 */
void watchdog_start(void);

/* watchdog_join, watchdog_leave - watch the calling thread between these calls.
 * It must not wait for a thread that waits for a device, a peer or a client.
 *
 * name:    for the log, such as "the router"; not copied
 * rest_ms: how long a healthy turn may wait on a condition variable
 */
void watchdog_join(struct watchdog_loop *w, const char *name, unsigned rest_ms);
void watchdog_leave(struct watchdog_loop *w);

/* watchdog_turn - the loop begins another turn. */
static inline void
watchdog_turn(struct watchdog_loop *w)
{
    atomic_store_explicit(&w->looks, 0, memory_order_relaxed);
}

#endif
