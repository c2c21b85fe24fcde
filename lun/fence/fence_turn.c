/* SPDX-License-Identifier: BSD-3-Clause */
/* Reads and writes the turn.  The file is locked only for that. */
#include "lun/fence/fence_turn.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <sys/param.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/file/hostlock.h"

#define VERSION 1
#define LOCK_MS 100

/* In the host's byte order. */
struct turn {
    uint32_t version, pid;
    uint64_t until_ms; /* of clock_real_ms */
};

static bool
lasts(const struct turn *t, uint64_t now_ms)
{
    return t->version == VERSION && now_ms < t->until_ms &&
           t->until_ms <= now_ms + FENCE_TURN_MOST_MS &&
           (kill((pid_t)t->pid, 0) == 0 || errno != ESRCH);
}

static bool
take_locked(int fd, uint64_t ms)
{
    uint64_t now_ms = clock_real_ms();
    const struct turn ours = {VERSION, (uint32_t)getpid(),
                              now_ms + MIN(ms, FENCE_TURN_MOST_MS)};
    struct turn t;

    if (pread(fd, &t, sizeof t, 0) == sizeof t && t.pid != ours.pid &&
        lasts(&t, now_ms))
        return false;
    (void)!pwrite(fd, &ours, sizeof ours, 0);
    return true;
}

bool
fence_turn_take(const char *rundir, const char *lun, unsigned host, uint64_t ms)
{
    struct hostlock lock;
    char name[24];
    bool taken;

    snprintf(name, sizeof name, "@fence-%u", host);
    if (!rundir || hostlock_open(&lock, rundir, NULL, lun, name) < 0)
        return true;
    taken = hostlock_exclusive(&lock, clock_ms() + LOCK_MS) < 0 ||
            take_locked(lock.fds[0], ms);
    hostlock_close(&lock);
    return taken;
}
