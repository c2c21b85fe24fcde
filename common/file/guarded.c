/* SPDX-License-Identifier: BSD-3-Clause */
/* Gets the configured files from the helper. */
#include "common/file/guarded.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/mman.h>

#include "common/helper/helper.h"
#include "common/scoped.h"

/* Follows a call on path that has failed. */
static int
ask_helper(const char *path)
{
    struct helper_call c = {
        .request = {.op = HELPER_OPEN_FILE, .name = helper_name(path)}};
    int fd;

    if (errno != EACCES || !helper_is_used())
        return -1;
    fd = helper_call(&c);
    if (fd >= 0)
        return fd;
    errno = fd == -ENXIO ? EACCES : -fd;
    return -1;
}

int
guarded_open(const char *path)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC);

    return fd < 0 ? ask_helper(path) : fd;
}

int
guarded_stat(const char *path, struct stat *st)
{
    SCOPED_FD fd = -1;

    if (stat(path, st) == 0)
        return 0;
    fd = ask_helper(path);
    return fd < 0 ? -1 : fstat(fd, st);
}

void
guarded_copy_fini(struct guarded_copy *copy)
{
    scoped_fd_end(&copy->fd);
    copy->fd = -1;
}

const char *
guarded_path(const char *path, struct guarded_copy *copy)
{
    SCOPED_FD fd = -1;
    char bytes[4096];
    ssize_t n;

    guarded_copy_fini(copy);
    if (access(path, R_OK) == 0)
        return path;
    if ((fd = ask_helper(path)) < 0 ||
        (copy->fd = memfd_create("detour-file", MFD_CLOEXEC)) < 0)
        return NULL;
    errno = ENOMEM; /* of a short write */
    while ((n = read(fd, bytes, sizeof bytes)) > 0 &&
           write(copy->fd, bytes, (size_t)n) == n)
        ;
    explicit_bzero(bytes, sizeof bytes);
    snprintf(copy->path, sizeof copy->path, "/proc/self/fd/%d", copy->fd);
    return n == 0 ? copy->path : NULL;
}
