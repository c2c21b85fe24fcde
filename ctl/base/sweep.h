/* SPDX-License-Identifier: BSD-3-Clause */
/* Has the kernel given a plugin all that it held for /dev/detour/NAME?
 *
 * It holds requests while no plugin serves the device, and behind those that a
 * plugin takes at a time, and does not tell of them.  So the device is read:
 *
 *   - The first answer shows that a plugin serves it.
 *   - SWEEP_PAUSE_S later what an earlier plugin left unanswered is queued
 *     again (the nbd driver looks each DRIVER_NOTICE_MS, on a timer that may be
 *     1.5 s late), and mq-deadline takes the oldest write first (write_expire).
 *   - Then a write has its turn after two batches of reads at the latest
 *     (writes_starved; sooner without a scheduler), and the queue holds 256
 *     (nr_requests).  So SWEEP_READS follow, one after the other.
 *
 * All read sector 0, by which plugin/ublk/ublk_thread.c recognises them.
 *
 * This holds if it was the same connection all the time (nbd takes another one
 * when the LUN has grown), with the defaults of those settings, and for writes
 * whose I/O class is not below ours.
 *
 * source: Linux 6.12, nbd_xmit_timeout in drivers/block/nbd.c, blk_add_timer in
 *         block/blk-timeout.c, __dd_dispatch_request in block/mq-deadline.c */
#ifndef DETOUR_HEALTH_SWEEP_H
#define DETOUR_HEALTH_SWEEP_H

#include <limits.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#define SWEEP_FOLDER  "/dev/detour/"
#define SWEEP_PAUSE_S 5
#define SWEEP_READS   512

/* Begins as zeroes, with a path. */
struct sweep {
    char path[sizeof SWEEP_FOLDER + NAME_MAX];
    uint64_t began_ms;
    uint64_t ended_ms; /* when its end was seen; 0: not yet */
    int error;         /* -errno of the last try; 0: none has failed */
    pid_t reader;      /* 0: none */
};

/* sweep_is_in_order - has this disk, a folder in /sys, mq-deadline or no
 * scheduler?  With another one a sweep's error is -EOPNOTSUPP. */
bool sweep_is_in_order(const char *disk);

/* sweep_step - begin it, also after an error, or see whether it has ended.
 * Never waits: a child process reads, which the kernel may hold for ever. */
void sweep_step(struct sweep *s);

/* sweep_cancel - it counts for nothing; the next step begins another one. */
void sweep_cancel(struct sweep *s);

#endif
