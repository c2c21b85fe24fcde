/* SPDX-License-Identifier: BSD-3-Clause */
/* Sets and collects the marks of processes that may have left a write. */
#include "lun/keys/writer_mark.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#include "common/file/shared.h"
#include "common/scoped.h"
#include "lun/keys/boot_mark.h"

#define VERSION 2

/* In the host's byte order.  Every version begins with the key. */
struct stored {
    uint64_t key;
    uint32_t version;
    uint32_t unused;
    uint64_t spared; /* the disks without such writes; 0 in a shorter file */
};

/* Only the first write needs space.  Without it, the process counts as unmarked. */
void
writer_mark_set(int fd, uint64_t key, uint64_t disks)
{
    const struct stored s = {.key = key, .version = VERSION, .spared = ~disks};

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

bool
writer_mark_exists(int fd)
{
    return load(fd).version == VERSION;
}

/* returns: -1 if there is no such file */
static int
open_mark(const struct lun_options *opt, const char *process, int flags)
{
    char path[PATH_MAX];

    if (!opt->rundir)
        return -1;
    snprintf(path, sizeof path, "%s/%s@%s.lock", opt->rundir, opt->name,
             process);
    return shared_open(path, flags, 0);
}

uint64_t
writer_mark_of_predecessor(const struct lun_options *opt)
{
    SCOPED_FD fd = open_mark(opt, opt->process, O_RDONLY);

    return writer_mark_get(fd);
}

void
writer_mark_remove(const struct lun_options *opt)
{
    SCOPED_FD fd = open_mark(opt, opt->process, O_WRONLY);

    (void)!ftruncate(fd, 0);
}

void
writer_doubt_add(struct writer_doubt *d, const struct ledger *g, uint64_t key,
                 uint64_t disks)
{
    if (ledger_is_over(g, key))
        return;
    d->any = true;
    d->disks |= disks;
    if (key && (!d->oldest || ledger_age(g, key) > ledger_age(g, d->oldest)))
        d->oldest = key;
    if (key && (!d->newest || ledger_age(g, key) < ledger_age(g, d->newest)))
        d->newest = key;
}

struct collection {
    const struct lun_options *opt;
    const struct ledger *ledger;
    struct writer_doubt *doubt;
};

static void
collect(const struct collection *c, const char *path)
{
    SCOPED_FD fd = shared_open(path, O_RDONLY, 0);
    struct stored s = load(fd);

    if (s.key)
        writer_doubt_add(c->doubt, c->ledger, s.key, ~s.spared);
    /* A file that cannot be opened cannot be locked either. */
    if (s.version != VERSION && flock(fd, LOCK_SH | LOCK_NB) < 0)
        writer_doubt_add(c->doubt, c->ledger, c->ledger->used, WRITER_ANY_DISK);
}

/* That process is running, or has not stopped cleanly. */
static int
require_mark(void *collection, const char *process)
{
    const struct collection *c = collection;
    SCOPED_FD fd = open_mark(c->opt, process, O_RDONLY);

    if (strcmp(process, c->opt->process) != 0 && !writer_mark_exists(fd))
        writer_doubt_add(c->doubt, c->ledger, c->ledger->used, WRITER_ANY_DISK);
    return 0;
}

static int
collect_all(const struct collection *c)
{
    const struct lun_options *opt = c->opt;
    DIR *dir = opendir(opt->rundir);
    size_t len = strlen(opt->name);
    char own[NAME_MAX];
    char path[PATH_MAX];

    if (!dir)
        return errno == ENOENT ? 0 : -errno;
    snprintf(own, sizeof own, "@%s.lock", opt->process);
    for (const struct dirent *e; (e = readdir(dir));) {
        if (strncmp(e->d_name, opt->name, len) != 0 ||
            fnmatch("@[!@]*.lock", e->d_name + len, 0) != 0 ||
            strcmp(e->d_name + len, own) == 0)
            continue;
        snprintf(path, sizeof path, "%s/%s", opt->rundir, e->d_name);
        collect(c, path);
    }
    closedir(dir);
    return 0;
}

/* The boot marks come last, so a mark that vanishes meanwhile is noticed. */
int
writer_marks_collect(const struct lun_options *opt, const struct ledger *g,
                     struct writer_doubt *d)
{
    struct collection c = {opt, g, d};
    int err = collect_all(&c);

    if (err)
        return err;
    return boot_mark_each_current(opt->statedir, opt->name, require_mark, &c);
}
