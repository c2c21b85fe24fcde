/* SPDX-License-Identifier: BSD-3-Clause */
/* Who uses a disk: the kernel counts them, and tells nobody. */
#include "device/users.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

/* By file systems, LVM and the like, which want a disk for themselves. */
static bool
is_claimed(const char *disk)
{
    char path[64];
    int fd;

    snprintf(path, sizeof path, "/dev/%s", disk);
    fd = open(path, O_RDONLY | O_EXCL | O_CLOEXEC | O_NONBLOCK);
    if (fd < 0)
        return errno != ENOENT;
    close(fd);
    return false;
}

/* Is rdev the disk, or a partition of it?  .../block/ublkb0/ublkb0p1 */
static bool
is_of(dev_t rdev, const char *disk)
{
    char path[64], place[512] = "", *word;

    snprintf(path, sizeof path, "/sys/dev/block/%u:%u", major(rdev),
             minor(rdev));
    if (readlink(path, place, sizeof place - 1) < 0)
        return false;
    for (word = strtok(place, "/"); word; word = strtok(NULL, "/"))
        if (strcmp(word, disk) == 0)
            return true;
    return false;
}

/* A process that ends meanwhile has nothing open. */
static bool
is_open_in(const char *process, const char *disk)
{
    char path[300];
    const struct dirent *f;
    struct stat st;
    bool found = false;
    DIR *files;

    snprintf(path, sizeof path, "/proc/%s/fd", process);
    files = opendir(path);
    if (!files)
        return errno != ENOENT && errno != ESRCH;
    while (!found && (f = readdir(files))) {
        if (fstatat(dirfd(files), f->d_name, &st, 0) == 0)
            found = S_ISBLK(st.st_mode) && is_of(st.st_rdev, disk);
        else /* a FUSE file system may refuse as well, but not the link */
            found =
                readlinkat(dirfd(files), f->d_name, path, sizeof path) < 0 &&
                (errno == EACCES || errno == EPERM);
    }
    closedir(files);
    return found;
}

bool
users_has(const char *disk)
{
    const struct dirent *p;
    bool found = is_claimed(disk);
    DIR *all = found ? NULL : opendir("/proc");

    if (!all)
        return true;
    while (!found && (p = readdir(all)))
        found = strspn(p->d_name, "0123456789") == strlen(p->d_name) &&
                is_open_in(p->d_name, disk);
    closedir(all);
    return found;
}
