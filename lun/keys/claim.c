/* SPDX-License-Identifier: BSD-3-Clause */
/* The first process writes its section's name under a write lock.  Open file
 * description locks turn that into a read lock atomically; flock does not. */
#include "lun/keys/claim.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/file/shared.h"

static int
lock(int fd, short type)
{
    struct flock range = {.l_type = type, .l_whence = SEEK_SET};

    return fcntl(fd, F_OFD_SETLK, &range) < 0 ? -errno : 0;
}

static int
open_claim(const char *rundir, const char *wwid)
{
    char path[PATH_MAX];
    char plain[200];
    int fd;

    snprintf(plain, sizeof(plain), "%s", wwid);
    for (char *c = plain; *c; c++)
        if (!isalnum((unsigned char)*c))
            *c = '_';
    if (snprintf(path, sizeof(path), "%s/@%s.claim", rundir, plain) >=
        (int)sizeof(path))
        return -ENAMETOOLONG;
    fd = shared_open(path, O_RDWR | O_CREAT, 0600);
    return fd < 0 ? -errno : fd;
}

int
claim_take(const char *rundir, const char *wwid, const char *name,
           char owner[CLAIM_NAME_MAX])
{
    int fd = open_claim(rundir, wwid);
    int err = 0;

    if (fd < 0)
        return fd;
    memset(owner, 0, CLAIM_NAME_MAX);
    snprintf(owner, CLAIM_NAME_MAX, "%s", name);
    if (lock(fd, F_WRLCK) == 0 &&
        pwrite(fd, owner, CLAIM_NAME_MAX, 0) != CLAIM_NAME_MAX)
        err = -EIO;
    if (!err)
        err = lock(fd, F_RDLCK);
    if (!err && pread(fd, owner, CLAIM_NAME_MAX - 1, 0) < 0)
        err = -errno;
    if (!err && strcmp(owner, name) != 0)
        err = -EEXIST;
    if (err)
        close(fd);
    return err ? err : fd;
}
