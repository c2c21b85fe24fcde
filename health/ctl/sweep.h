/* SPDX-License-Identifier: BSD-3-Clause */
/* Has the kernel given a plugin all that it held for /dev/detour/NAME?
 *
 * It holds requests while no plugin serves the device, and behind those that a
 * plugin takes at a time, and does not tell of them.  So the device is read,
 * twice:
 *
 *   - The first answer shows that a plugin serves it.
 *   - What an earlier plugin left unanswered is queued again within
 *     SWEEP_PAUSE_S of that: the nbd driver looks each DRIVER_NOTICE_MS, on a
 *     timer that may be 1.5 s late.
 *   - The second read queues behind all of it, since the device has no
 *     scheduler (60-detour.rules).
 *
 * This holds if it was the same plugin all the time.
 *
 * source: Linux 6.12, nbd_xmit_timeout in drivers/block/nbd.c, blk_add_timer in
 *         block/blk-timeout.c */
#ifndef DETOUR_HEALTH_SWEEP_H
#define DETOUR_HEALTH_SWEEP_H

#include <limits.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#define SWEEP_FOLDER  "/dev/detour/"
#define SWEEP_PAUSE_S 3

/* Begins as zeroes, with a path. */
struct sweep {
    char path[sizeof SWEEP_FOLDER + NAME_MAX];
    uint64_t began_ms;
    uint64_t ended_ms; /* when its end was seen; 0: not yet */
    int error;         /* -errno of the last try; 0: none has failed */
    pid_t reader;      /* 0: none */
};

/* sweep_is_in_order - has this disk, a folder in /sys, no scheduler that lets
 * reads go first?  If it has one, a sweep's error is -EOPNOTSUPP. */
bool sweep_is_in_order(const char *disk);

/* sweep_step - begin it, also after an error, or see whether it has ended.
 * Never waits: a child process reads, which the kernel may hold for ever. */
void sweep_step(struct sweep *s);

/* sweep_cancel - it counts for nothing; the next step begins another one. */
void sweep_cancel(struct sweep *s);

#endif
