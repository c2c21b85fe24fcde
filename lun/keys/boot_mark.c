/* SPDX-License-Identifier: BSD-3-Clause */
/* Makes, finds and removes the marks of processes that may be writing. */
#include "lun/keys/boot_mark.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/file/shared.h"
#include "common/file/slots.h"
#include "common/log.h"
#include "common/scoped.h"

#define BOOT_ID_LEN 36

static int
read_boot_id(char id[BOOT_ID_LEN + 1])
{
    SCOPED_FD fd =
        open("/proc/sys/kernel/random/boot_id", O_RDONLY | O_CLOEXEC);

    id[BOOT_ID_LEN] = '\0';
    return fd >= 0 && read(fd, id, BOOT_ID_LEN) == BOOT_ID_LEN ? 0 : -ENODATA;
}

static int
path_of(char path[PATH_MAX], const char *statedir, const char *lun,
        const char *process)
{
    char id[BOOT_ID_LEN + 1];
    int err = read_boot_id(id);

    if (!err && snprintf(path, PATH_MAX, "%s/%s@%s.%s.boot", statedir, lun,
                         process, id) >= PATH_MAX)
        err = -ENAMETOOLONG;
    return err;
}

void
boot_mark_set(const char *statedir, const char *lun, const char *process)
{
    char path[PATH_MAX];
    int err = path_of(path, statedir, lun, process);
    SCOPED_FD fd = err ? -1 : shared_open(path, O_RDONLY | O_CREAT, 0600);

    if (!err)
        err = fd < 0 ? -errno : slots_sync_folder(statedir);
    if (err)
        log_warning("lun %s: cannot record this process in %s: %s; after a "
                    "power loss, this host may not fence its old writes",
                    lun, statedir, strerror(-err));
}

bool
boot_mark_is_set(const char *statedir, const char *lun, const char *process)
{
    char path[PATH_MAX];

    return path_of(path, statedir, lun, process) == 0 &&
           access(path, F_OK) == 0;
}

void
boot_mark_clear(const char *statedir, const char *lun, const char *process)
{
    char path[PATH_MAX];

    if (path_of(path, statedir, lun, process) == 0 && unlink(path) < 0 &&
        shared_reclaimed())
        unlink(path);
}

enum boots {
    OTHER_BOOTS,
    THAT_BOOT
};

/* returns: the name of the LUN's next such mark, or NULL */
static const char *
next_mark(DIR *dir, const char *lun, enum boots which, const char *boot_id)
{
    size_t len = strlen(lun);

    for (const struct dirent *e; (e = readdir(dir));)
        if (strncmp(e->d_name, lun, len) == 0 &&
            fnmatch("@*.*.boot", e->d_name + len, 0) == 0 &&
            which == (strstr(e->d_name, boot_id) ? THAT_BOOT : OTHER_BOOTS))
            return e->d_name;
    return NULL;
}

static bool
any_but(const char *statedir, const char *lun, const char *boot_id)
{
    DIR *dir = opendir(statedir);
    bool any;

    if (!dir)
        return true;
    any = next_mark(dir, lun, OTHER_BOOTS, boot_id) != NULL;
    closedir(dir);
    return any;
}

bool
boot_mark_any(const char *statedir, const char *lun)
{
    return any_but(statedir, lun, "/"); /* no name has a slash */
}

bool
boot_mark_any_old(const char *statedir, const char *lun)
{
    char id[BOOT_ID_LEN + 1];

    return read_boot_id(id) == 0 ? any_but(statedir, lun, id)
                                 : boot_mark_any(statedir, lun);
}

/* name is that of a mark of lun.  A process has no dot in its name. */
static const char *
process_of(const char *name, const char *lun, char process[NAME_MAX])
{
    const char *start = name + strlen(lun) + 1;

    snprintf(process, NAME_MAX, "%.*s", (int)strcspn(start, "."), start);
    return process;
}

static int
each_mark(const char *statedir, const char *lun, enum boots which,
          int (*f)(void *opaque, const char *process), void *opaque)
{
    char id[BOOT_ID_LEN + 1];
    char process[NAME_MAX];
    DIR *dir;
    int err = 0;

    if (read_boot_id(id) < 0)
        return boot_mark_any(statedir, lun) ? -ENODATA : 0;
    dir = opendir(statedir);
    if (!dir)
        return errno == ENOENT ? 0 : -errno;
    for (const char *name; !err && (name = next_mark(dir, lun, which, id));)
        err = f(opaque, process_of(name, lun, process));
    closedir(dir);
    return err;
}

int
boot_mark_each_old(const char *statedir, const char *lun,
                   int (*f)(void *opaque, const char *process), void *opaque)
{
    return each_mark(statedir, lun, OTHER_BOOTS, f, opaque);
}

int
boot_mark_each_current(const char *statedir, const char *lun,
                       int (*f)(void *opaque, const char *process),
                       void *opaque)
{
    return each_mark(statedir, lun, THAT_BOOT, f, opaque);
}

void
boot_mark_clear_old(const char *statedir, const char *lun, const char *process)
{
    char owner[NAME_MAX];
    char id[BOOT_ID_LEN + 1];
    DIR *dir = read_boot_id(id) == 0 ? opendir(statedir) : NULL;

    if (!dir)
        return;
    for (const char *name; (name = next_mark(dir, lun, OTHER_BOOTS, id));)
        if (!process || strcmp(process_of(name, lun, owner), process) == 0)
            unlinkat(dirfd(dir), name, 0);
    closedir(dir);
}
