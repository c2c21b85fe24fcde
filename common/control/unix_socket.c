/* SPDX-License-Identifier: BSD-3-Clause */
/* A listening Unix socket whose file belongs to one process at a time. */
#include "common/control/unix_socket.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "common/file/shared.h"
#include "common/scoped.h"

#define BACKLOG   128
#define STREAM    (SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC)
#define LOCK_NAME ".control.lock"
#define NEW_NAME  ".control.new" /* until it listens; under the lock */

/* The folder of path, as /proc knows it, and the path's last part. */
struct place {
    int folder; /* O_PATH */
    const char *name;
};

static int
open_folder(const char *path)
{
    const char *name = basename(path);
    char folder[PATH_MAX];

    snprintf(folder, sizeof folder, "%.*s", (int)(name - path), path);
    return open(*folder ? folder : ".", O_PATH | O_DIRECTORY | O_CLOEXEC);
}

/* Between finding a file stale and making the new one, nobody else may do the
 * same: the second would unlink what the first has just made.  The lock file is
 * ours alone (0600), so that only we can make ourselves wait. */
static int
lock_folder(const struct place *p)
{
    const int flags = O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC;
    int fd = openat(p->folder, LOCK_NAME, flags, 0600), err;

    if (fd < 0 && shared_reclaimed())
        fd = openat(p->folder, LOCK_NAME, flags, 0600);
    if (fd < 0)
        return -errno;
    if (TEMP_FAILURE_RETRY(flock(fd, LOCK_EX)) == 0)
        return fd;
    err = -errno;
    close(fd);
    return err;
}

static int
connect_to(const struct place *p)
{
    struct sockaddr_un addr = {.sun_family = AF_UNIX};
    SCOPED_FD file =
        openat(p->folder, p->name, O_PATH | O_NOFOLLOW | O_CLOEXEC);
    int fd = file < 0 ? -1 : socket(AF_UNIX, STREAM, 0), err;

    if (fd < 0)
        return -errno;
    snprintf(addr.sun_path, sizeof addr.sun_path, "/proc/self/fd/%d", file);
    if (connect(fd, (struct sockaddr *)&addr, sizeof addr) == 0)
        return fd;
    err = -errno;
    close(fd);
    return err;
}

int
unix_socket_connect(const char *path)
{
    const struct place p = {AT_FDCWD, path};

    return connect_to(&p);
}

/* 0: somebody listens there; EAGAIN is a listener whose queue is full. */
static int
try_connect(const struct place *p)
{
    SCOPED_FD fd = connect_to(p);

    return fd >= 0 || fd == -EAGAIN ? 0 : fd;
}

/* Only a refused connection proves that nobody listens. */
static int
remove_if_stale(const struct place *p)
{
    struct stat st;
    int err;

    if (fstatat(p->folder, p->name, &st, AT_SYMLINK_NOFOLLOW) < 0)
        return errno == ENOENT ? 0 : -errno;
    if (!S_ISSOCK(st.st_mode))
        return -ENOTSOCK;
    err = try_connect(p);
    if (err == 0)
        return -EADDRINUSE;
    if (err != -ECONNREFUSED)
        return err;
    return unlinkat(p->folder, p->name, 0) < 0 ? -errno : 0;
}

int
unix_socket_remove_stale(const char *path)
{
    const struct place p = {AT_FDCWD, path};

    return remove_if_stale(&p);
}

/* The mode that bind gives to the file is the socket's own, so that there is
 * no moment at which others may connect: net/unix/af_unix.c unix_bind_bsd(). */
static int
bind_and_listen(struct unix_socket *u, const struct place *p)
{
    struct sockaddr_un addr = {.sun_family = AF_UNIX};
    struct stat st;
    int fd = socket(AF_UNIX, STREAM, 0), err;

    if (fd < 0)
        return -errno;
    snprintf(addr.sun_path, sizeof addr.sun_path, "/proc/self/fd/%d/" NEW_NAME,
             p->folder);
    unlinkat(p->folder, NEW_NAME, 0); /* of one that was killed just here */
    if (fchmod(fd, 0600) == 0 &&
        bind(fd, (struct sockaddr *)&addr, sizeof addr) == 0 &&
        fstatat(p->folder, NEW_NAME, &st, AT_SYMLINK_NOFOLLOW) == 0 &&
        listen(fd, BACKLOG) == 0 &&
        renameat(p->folder, NEW_NAME, p->folder, p->name) == 0) {
        u->dev = st.st_dev;
        u->ino = st.st_ino;
        return fd;
    }
    err = -errno;
    unlinkat(p->folder, NEW_NAME, 0);
    close(fd);
    return err;
}

int
unix_socket_listen(struct unix_socket *u, const char *path)
{
    SCOPED_FD folder = -1;
    SCOPED_FD lock = -1;
    struct place p;
    int err;

    memset(u, 0, sizeof *u);
    if (strlen(path) >= sizeof u->path)
        return -ENAMETOOLONG;
    strcpy(u->path, path);
    folder = open_folder(path);
    if (folder < 0)
        return -errno;
    p = (struct place){folder, basename(path)};
    lock = lock_folder(&p);
    err = lock < 0 ? lock : remove_if_stale(&p);
    return err ? err : bind_and_listen(u, &p);
}

bool
unix_socket_is_lost(const struct unix_socket *u)
{
    struct stat st;

    return lstat(u->path, &st) < 0 && errno == ENOENT;
}

void
unix_socket_remove(const struct unix_socket *u)
{
    SCOPED_FD folder = open_folder(u->path);
    const struct place p = {folder, basename(u->path)};
    SCOPED_FD lock __attribute__((unused)) = lock_folder(&p);
    struct stat st;

    if (fstatat(p.folder, p.name, &st, AT_SYMLINK_NOFOLLOW) == 0 &&
        st.st_dev == u->dev && st.st_ino == u->ino)
        unlinkat(p.folder, p.name, 0);
}

const char *
unix_socket_strerror(int e)
{
    return e == -EADDRINUSE ? "another server listens there"
           : e == -ENOTSOCK ? "the file exists and is not a socket"
                            : strerror(-e);
}
