/* SPDX-License-Identifier: BSD-3-Clause */
/* A temporary file that is renamed when it is complete. */
#include "common/file/draft.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/file/shared.h"

static int
create(struct draft *d)
{
    if (snprintf(d->name, sizeof d->name, "%s.XXXXXX", d->path) < PATH_MAX)
        return mkostemp(d->name, O_CLOEXEC);
    errno = ENAMETOOLONG;
    return -1;
}

int
draft_begin(struct draft *d, const char *path, mode_t mode)
{
    d->path = path;
    d->fd = create(d);
    if (d->fd < 0 && shared_reclaimed())
        d->fd = create(d);
    return d->fd < 0 || fchmod(d->fd, mode) < 0 ? -errno : 0;
}

int
draft_end(struct draft *d, int error, unsigned flags)
{
    int (*publish)(const char *, const char *) =
        flags & DRAFT_IF_ABSENT ? link : rename;

    if (d->fd < 0)
        return error;
    if (error == 0 && (flags & DRAFT_SYNC) && fsync(d->fd) < 0)
        error = -errno;
    if (error == 0 && publish(d->name, d->path) < 0 && errno != EEXIST)
        error = -errno;
    unlink(d->name);
    if (!(flags & DRAFT_KEEP_OPEN))
        close(d->fd);
    return error;
}
