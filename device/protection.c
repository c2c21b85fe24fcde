/* SPDX-License-Identifier: BSD-3-Clause */
/* Makes a block device read-only while its LUN is write-protected. */
#include "device/protection.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/fs.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/file/shared.h"
#include "common/log.h"

/* In the child; returns its exit status, an errno. */
static int
set_flag(const char *disk, const char *mark, int readonly)
{
    int fd;

    closefrom(STDERR_FILENO + 1);
    if (readonly && shared_open(mark, O_WRONLY | O_CREAT, 0600) < 0)
        return errno;
    fd = open(disk, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0 || ioctl(fd, BLKROSET, &readonly) < 0)
        return errno;
    if (!readonly)
        unlink(mark);
    return 0;
}

void
protection_follow(const struct driver *d, int n, const char *rundir,
                  bool readonly)
{
    static pid_t child;
    static bool warned;
    char disk[32], mark[PATH_MAX], flag[4];
    struct stat st;
    int status = 0;

    if (child > 0 && waitpid(child, &status, WNOHANG) == 0)
        return;
    child = 0;
    snprintf(disk, sizeof disk, "/dev/%s%d", d->disk, n);
    snprintf(mark, sizeof mark, "%s/%s%d.readonly", rundir, d->disk, n);
    if (WEXITSTATUS(status) != 0 && !warned) {
        log_warning("%s: cannot follow the LUN's write protection: %s", disk,
                    strerror(WEXITSTATUS(status)));
        warned = true;
    }
    if (!driver_read(d, n, "ro", flag, sizeof flag))
        return;
    if (!readonly && flag[0] == '0')
        unlink(mark);
    if (readonly ? flag[0] != '0'
                 : lstat(mark, &st) < 0 || !shared_is_trusted(&st))
        return;
    child = fork();
    if (child == 0)
        _exit(set_flag(disk, mark, readonly));
}
