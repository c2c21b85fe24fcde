/* SPDX-License-Identifier: BSD-3-Clause */
/* The locks of a host's processes for one LUN. */
#include "common/file/hostlock.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <time.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/file/shared.h"
#include "common/scoped.h"

/* flock(2) has no deadline, and a blocked one would need a thread and a
 * signal to end it; registrations are rare and not in a hurry. */
#define POLL_MS 20

static int
open_in(int *fd, const char *folder, const char *lun, const char *rest)
{
    char path[PATH_MAX];
    int n = snprintf(path, sizeof path, "%s/%s%s", folder, lun, rest);

    if (n < 0 || (size_t)n >= sizeof path)
        return -ENAMETOOLONG;
    *fd = shared_open(path, O_RDWR | O_CREAT, 0600);
    return *fd < 0 ? -errno : 0;
}

int
hostlock_open(struct hostlock *l, const char *rundir, const char *statedir,
              const char *lun, const char *process)
{
    const char *name = process ? process : "";
    char rest[NAME_MAX];
    int err;

    l->fds[0] = l->fds[1] = -1;
    if (strchr(name, '/'))
        return -EINVAL;
    /* No LUN's name holds an @, so that no two locks share a file; nor does one
     * with a plugin's state, STATEDIR/LUN.CLIENT.  The folders may be one. */
    snprintf(rest, sizeof rest, "%s%s.lock", process ? "@" : "", name);
    err = open_in(&l->fds[0], rundir, lun, rest);
    snprintf(rest, sizeof rest, "@%s.held", name);
    if (!err && statedir) {
        err = open_in(&l->fds[1], statedir, lun, rest);
        /* where a process starts on a full disk it does without */
        if (err == -ENOSPC || err == -EDQUOT || err == -EROFS)
            err = 0;
    }
    if (err)
        hostlock_close(l);
    return err;
}

void
hostlock_close(struct hostlock *l)
{
    for (int i = 0; i < 2; i++) {
        if (l->fds[i] >= 0)
            close(l->fds[i]);
        l->fds[i] = -1;
    }
}

/* Returns 0 or an errno. */
static int
try_both(const struct hostlock *l, int kind)
{
    for (int i = 0; i < 2; i++)
        if (l->fds[i] >= 0 && flock(l->fds[i], kind | LOCK_NB) < 0) {
            int err = errno;

            hostlock_drop(l); /* who waits with a half blocks those who wait */
            return err;
        }
    return 0;
}

static int
take(const struct hostlock *l, int kind, uint64_t deadline_ms)
{
    const struct timespec pause = {.tv_nsec = POLL_MS * 1000000};
    int err;

    while ((err = try_both(l, kind))) {
        if (err != EWOULDBLOCK && err != EINTR)
            return -err;
        if (clock_ms() >= deadline_ms)
            return -ETIMEDOUT;
        nanosleep(&pause, NULL);
    }
    return 0;
}

int
hostlock_shared(const struct hostlock *l, uint64_t deadline_ms)
{
    return take(l, LOCK_SH, deadline_ms);
}

int
hostlock_exclusive(const struct hostlock *l, uint64_t deadline_ms)
{
    return take(l, LOCK_EX, deadline_ms);
}

void
hostlock_drop(const struct hostlock *l)
{
    for (int i = 0; i < 2; i++)
        if (l->fds[i] >= 0)
            flock(l->fds[i], LOCK_UN);
}

int
hostlock_held(const char *rundir, const char *const *luns, size_t n, bool *held)
{
    SCOPED_FILE *f = fopen("/proc/locks", "re");
    int err = f ? 0 : -errno;
    struct stat *files = calloc(n + 1, sizeof *files);
    unsigned major, minor;
    char path[PATH_MAX], line[200];
    unsigned long inode;

    memset(held, 0, n * sizeof *held);
    for (size_t i = 0; files && i < n; i++) {
        snprintf(path, sizeof path, "%s/%s.lock", rundir, luns[i]);
        if (lstat(path, &files[i]) < 0 && errno != ENOENT)
            err = -errno;
    }
    while (f && files && fgets(line, sizeof line, f)) {
        if (sscanf(line, "%*u: FLOCK %*s %*s %*d %x:%x:%lu", &major, &minor,
                   &inode) != 3)
            continue; /* of another kind, or waits for one */
        for (size_t i = 0; i < n; i++)
            held[i] |= files[i].st_ino == inode &&
                       files[i].st_dev == makedev(major, minor);
    }
    if (!files || (f && ferror(f)))
        err = files ? -EIO : -ENOMEM;
    free(files);
    return err;
}
