/* SPDX-License-Identifier: BSD-3-Clause */
/* Sets and collects the marks of processes that may have left a write. */
#include "lun/keys/writer_mark.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#include "common/file/shared.h"
#include "common/scoped.h"

#define VERSION 2

/* In the host's byte order.  Every version begins with the key. */
struct stored {
    uint64_t key;
    uint32_t version, pid;
};

/* Only the first write needs space.  Without it, the process counts as unmarked. */
void
writer_mark_set(int fd, uint64_t key)
{
    const struct stored s = {key, VERSION, (uint32_t)getpid()};

    (void)!pwrite(fd, &s, sizeof s, 0);
}

static struct stored
load(int fd)
{
    struct stored s = {0};

    return pread(fd, &s, sizeof s, 0) < 0 ? (struct stored){0} : s;
}

uint64_t
writer_mark_get(int fd)
{
    struct stored s = load(fd);

    return s.version == VERSION ? s.key : 0;
}

void
writer_doubt_add(struct writer_doubt *d, const struct ledger *g, uint64_t key)
{
    if (ledger_is_over(g, key))
        return;
    d->any = true;
    if (key && (!d->oldest || ledger_age(g, key) > ledger_age(g, d->oldest)))
        d->oldest = key;
    if (key && (!d->newest || ledger_age(g, key) < ledger_age(g, d->newest)))
        d->newest = key;
}

/* The file still names the last process that could write its mark. */
static bool
has_unmarked_holder(int fd, pid_t marker)
{
    if (marker > 0 && (kill(marker, 0) == 0 || errno != ESRCH))
        return false;
    return flock(fd, LOCK_SH | LOCK_NB) < 0;
}

static void
collect(const char *path, const struct ledger *g, struct writer_doubt *d)
{
    SCOPED_FD fd = shared_open(path, O_RDONLY, 0);
    struct stored s;

    if (fd < 0) {
        writer_doubt_add(d, g, g->used);
        return;
    }
    s = load(fd);
    if (s.key)
        writer_doubt_add(d, g, s.key);
    d->unmarked |= has_unmarked_holder(fd, (pid_t)s.pid);
}

int
writer_marks_collect(const struct lun_options *opt, const struct ledger *g,
                     struct writer_doubt *d)
{
    DIR *dir = opendir(opt->rundir);
    size_t len = strlen(opt->name);
    char own[NAME_MAX];
    char path[PATH_MAX];

    if (!dir) {
        d->unmarked = true;
        return errno == ENOENT ? 0 : -errno;
    }
    snprintf(own, sizeof own, "@%s.lock", opt->process);
    for (const struct dirent *e; (e = readdir(dir));) {
        if (strncmp(e->d_name, opt->name, len) != 0 ||
            fnmatch("@[!@]*.lock", e->d_name + len, 0) != 0 ||
            strcmp(e->d_name + len, own) == 0)
            continue;
        snprintf(path, sizeof path, "%s/%s", opt->rundir, e->d_name);
        collect(path, g, d);
    }
    closedir(dir);
    return 0;
}
