/* SPDX-License-Identifier: BSD-3-Clause */
/* Descriptors, and the system calls that any file has. */
#include <stdarg.h>
#include <sys/ioctl.h>
#include <sys/uio.h>
#include <unistd.h>

#include "tests/sim/os/file.h"

/* A call that is not simulated must not hit one of the real descriptors. */
#define FIRST_FD 100000
#define FDS_MAX  30000

static struct {
    struct file *file;
    struct process *owner;
} table[FDS_MAX];
static int closed[FDS_MAX], nclosed, used;

int
file_install(struct file *f, const struct file_type *type)
{
    int i = nclosed ? closed[--nclosed] : used++;

    if (i == FDS_MAX)
        abort();
    f->type = type;
    f->refs++;
    table[i].file = f;
    table[i].owner = current;
    return FIRST_FD + i;
}

void *
file_of(int fd, const struct file_type *type)
{
    int i = fd - FIRST_FD;

    if (i >= 0 && i < used && table[i].owner == current &&
        (!type || table[i].file->type == type))
        return table[i].file;
    errno = EBADF;
    return NULL;
}

void
file_put(struct file *f)
{
    if (!f || --f->refs > 0)
        return;
    file_unwatch(f);
    wake(f);
    if (f->type->release)
        f->type->release(f);
    else
        free(f);
}

int
file_close(int fd)
{
    struct file *f = file_of(fd, NULL);

    if (!f)
        return -1;
    table[fd - FIRST_FD].owner = NULL;
    closed[nclosed++] = fd - FIRST_FD;
    file_put(f);
    return 0;
}

void
file_close_all(const struct process *p)
{
    for (int i = 0; i < used; i++)
        if (table[i].owner == p)
            file_close(FIRST_FD + i);
}

REPLACE(int, close, int fd)
{
    return file_close(fd);
}

/* Calls a member of the file's type. */
#define CALL(fd, member, ...)                                                  \
    ({                                                                         \
        struct file *f_ = file_of(fd, NULL);                                   \
        !f_                ? -1                                                \
        : f_->type->member ? f_->type->member(f_, ##__VA_ARGS__)               \
                           : fail_with(EINVAL);                                \
    })

REPLACE(ssize_t, pread, int fd, void *to, size_t size, off_t at)
{
    return CALL(fd, read, to, size, at);
}

REPLACE(ssize_t, pwrite, int fd, const void *from, size_t size, off_t at)
{
    return CALL(fd, write, from, size, at, 0);
}

REPLACE(ssize_t, preadv2, int fd, const struct iovec *v, int n UNUSED, off_t at,
        int flags UNUSED)
{
    return CALL(fd, read, v->iov_base, v->iov_len, at);
}

REPLACE(ssize_t, pwritev2, int fd, const struct iovec *v, int n UNUSED,
        off_t at, int flags)
{
    return CALL(fd, write, v->iov_base, v->iov_len, at, flags);
}

REPLACE(ssize_t, read, int fd, void *to, size_t size)
{
    struct file *f = file_of(fd, NULL);
    ssize_t n = f ? __wrap_pread(fd, to, size, f->position) : -1;

    if (n > 0)
        f->position += n;
    return n;
}

REPLACE(ssize_t, write, int fd, const void *from, size_t size)
{
    struct file *f = file_of(fd, NULL);
    ssize_t n = f ? __wrap_pwrite(fd, from, size, f->position) : -1;

    if (n > 0)
        f->position += n;
    return n;
}

REPLACE(int, fsync, int fd)
{
    return CALL(fd, sync);
}

REPLACE(int, fdatasync, int fd)
{
    return CALL(fd, sync);
}

REPLACE(int, ioctl, int fd, unsigned long request, ...)
{
    return CALL(fd, ioctl, request, NEXT_ARGUMENT(request, void *));
}

REPLACE(int, fstat, int fd, struct stat *st)
{
    struct file *f = file_of(fd, NULL);

    *st = (struct stat){.st_mode = S_IFREG | 0444};
    if (f && f->type->stat)
        f->type->stat(f, st);
    return f ? 0 : -1;
}

/* ---- stdio ---- */

static ssize_t
stream_read(void *fd, char *to, size_t size)
{
    return __wrap_read((int)(intptr_t)fd, to, size);
}

static ssize_t
stream_write(void *fd, const char *from, size_t size)
{
    return __wrap_write((int)(intptr_t)fd, from, size);
}

static int
stream_close(void *fd)
{
    return file_close((int)(intptr_t)fd);
}

REPLACE(FILE *, fdopen, int fd, const char *mode)
{
    return fopencookie(
        (void *)(intptr_t)fd, mode,
        (cookie_io_functions_t){stream_read, stream_write, NULL, stream_close});
}

REPLACE(int, dprintf, int fd, const char *format, ...)
{
    char *text;
    va_list ap;
    int n;

    va_start(ap, format);
    n = vasprintf(&text, format, ap);
    va_end(ap);
    if (n < 0)
        abort();
    n = (int)__wrap_write(fd, text, (size_t)n);
    free(text);
    return n;
}
