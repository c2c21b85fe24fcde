/* SPDX-License-Identifier: BSD-3-Clause */
/* The files of the ballast.  They go one by one, because whatever has filled the
 * disk may take the freed space too. */
#include "common/file/ballast.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <linux/magic.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <unistd.h>

#include "common/log.h"
#include "common/scoped.h"
#include "common/thread.h"

#define FILES     32
#define FILE_SIZE (UINT64_C(1) << 20)
#define LOW_BYTES (UINT64_C(1) << 30) /* or a tenth of the file system */
#define LOOK_S    5

#define ZFS_MAGIC      0x2fc12fc1U
#define BCACHEFS_MAGIC 0xca451a4eU

static char kept_in[PATH_MAX]; /* fixed after ballast_keep */
static atomic_bool low;

static int
open_directory(const char *statedir, bool make)
{
    SCOPED_FD parent = open(statedir, O_PATH | O_DIRECTORY | O_CLOEXEC);

    if (make)
        (void)mkdirat(parent, "@ballast", 0755);
    return openat(parent, "@ballast",
                  O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
}

static bool
look_at_room(void)
{
    struct statfs fs;

    if (statfs(kept_in, &fs) == 0)
        low = fs.f_bavail < fs.f_blocks / 10 &&
              fs.f_bavail * (uint64_t)fs.f_bsize < LOW_BYTES;
    return !low;
}

/* With random bytes, which no file system compresses. */
static bool
fill(int directory, const char *name)
{
    SCOPED_FD fd = openat(directory, name,
                          O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);
    char bytes[4096];

    for (uint64_t at = 0; at < FILE_SIZE; at += sizeof bytes)
        if (fd < 0 || getrandom(bytes, sizeof bytes, 0) != sizeof bytes ||
            write(fd, bytes, sizeof bytes) != sizeof bytes)
            return false;
    return fsync(fd) == 0;
}

/* returns: 0, also if there is no room; or -errno */
static int
restore(void)
{
    SCOPED_FD directory = open_directory(kept_in, true);
    struct stat st;
    char name[16];

    if (directory < 0)
        return -errno;
    for (int i = 0; i < FILES; i++) {
        snprintf(name, sizeof name, "%d", i);
        if (fstatat(directory, name, &st, 0) == 0 &&
            (uint64_t)st.st_size >= FILE_SIZE)
            continue;
        if (look_at_room() && !fill(directory, name))
            return -errno;
    }
    return 0;
}

static void *
keep(void *unused)
{
    for (int logged = 0;; sleep(LOOK_S)) {
        int e = look_at_room() ? restore() : 0;

        if (e && e != logged)
            log_warning("%s: cannot set space aside: %s; a full file system "
                        "would prevent failover",
                        kept_in, strerror(-e));
        logged = e;
    }
    return unused;
}

int
ballast_keep(const char *statedir)
{
    struct statfs fs;
    uint32_t type;

    if (statfs(statedir, &fs) < 0)
        return -errno;
    type = (uint32_t)fs.f_type;
    if (type != BTRFS_SUPER_MAGIC && type != ZFS_MAGIC &&
        type != BCACHEFS_MAGIC)
        return 0;
    snprintf(kept_in, sizeof kept_in, "%s", statedir);
    return thread_start(NULL, keep, NULL);
}

bool
ballast_is_low(void)
{
    return low;
}

/* All processes of the host fail together, and ZFS frees space only with its next
 * transaction.  So the directory's time limits them to one file a second. */
static bool
delete_one(const char *statedir)
{
    SCOPED_FD directory = open_directory(statedir, false);
    struct stat st;
    char name[16];

    if (directory < 0 || fstat(directory, &st) < 0)
        return false;
    if (st.st_mtime == time(NULL))
        return true;
    for (int i = 0; i < FILES; i++) {
        snprintf(name, sizeof name, "%d", i);
        if (unlinkat(directory, name, 0) == 0) {
            log_warning("%s: the file system is full: using space that was set "
                        "aside; free some before that runs out",
                        statedir);
            return true;
        }
    }
    return false;
}

bool
ballast_make_room(int fd, int error)
{
    char path[PATH_MAX] = "";
    char link[32];

    if (error != -ENOSPC && error != -EDQUOT)
        return false;
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    return readlink(link, path, sizeof path - 1) > 0 &&
           delete_one(dirname(path));
}
