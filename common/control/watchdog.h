/* SPDX-License-Identifier: BSD-3-Clause */
/* Kills this process when it is stopped or its loops hang; systemd restarts it.
 *
 * WatchdogSec= would measure time, and so kill a healthy process after a pause of
 * the whole host, or while it waits for a page from a slow disk.  Instead we count
 * looks, one per second, that each prove a hang.  WATCHDOG=trigger in place of the
 * signal would need NotifyAccess=all, because a stopped process cannot send it. */
#ifndef DETOUR_COMMON_WATCHDOG_H
#define DETOUR_COMMON_WATCHDOG_H

#include <stdbool.h>

/* watchdog_start - does nothing unless $DETOUR_WATCHDOG is a time, such as 15s.
 * Failures are only logged.
 *
 * loops_run: have they run since the last call?  It must not depend on a device,
 *            a peer or a client.  NULL: only a stop is noticed.
 * threads:   it forks, so call it once, early, and after dropping privileges
 */
void watchdog_start(bool (*loops_run)(void));

#endif
