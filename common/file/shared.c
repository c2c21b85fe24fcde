/* SPDX-License-Identifier: BSD-3-Clause */
/* Opens files, and changes their owners, in a directory of another user. */
#include "common/file/shared.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <string.h>

#include "common/config/config_last.h"
#include "common/helper/helper.h"
#include "common/scoped.h"

#define PIN (O_PATH | O_NOFOLLOW | O_CLOEXEC)

/* What root reads only while it is the owner, and the drafts of that. */
#define ROOTS_FILES                                                            \
    "@(" CONFIG_LAST_FILE "|check.json|device-*.json|*@*.forced|"              \
    "@(nbd|ublkb)+([0-9])?(.readonly))?(.?????[!.])"

/* ---- opening ------------------------------------------------------------- */

bool
shared_reclaimed(void)
{
    struct helper_call c = {.request.op = HELPER_RECLAIM};
    int error = errno;
    bool done = error == EACCES && helper_is_used() && helper_call(&c) == 0;

    errno = error;
    return done;
}

int
shared_open(const char *path, int flags, mode_t mode)
{
    int fd;

    flags |= O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK;
    fd = open(path, flags, mode);
    return fd < 0 && shared_reclaimed() ? open(path, flags, mode) : fd;
}

FILE *
shared_fopen(const char *path)
{
    int fd = shared_open(path, O_RDONLY, 0);
    FILE *f = fd < 0 ? NULL : fdopen(fd, "r");

    if (!f && fd >= 0)
        close(fd);
    return f;
}

bool
shared_is_trusted(const struct stat *st)
{
    return S_ISREG(st->st_mode) && (st->st_uid == 0 || st->st_uid == geteuid());
}

int
shared_open_trusted(const char *path)
{
    int fd = shared_open(path, O_RDONLY, 0);
    struct stat st;

    if (fd < 0 || (fstat(fd, &st) == 0 && shared_is_trusted(&st)))
        return fd;
    close(fd);
    errno = EPERM;
    return -1;
}

/* ---- owners -------------------------------------------------------------- */

/* A file with a second link may be any file of that file system.  Its name is
 * looked up again, or the user could remove that link before it is counted. */
static void
give(int directory, const char *name, mode_t type, uid_t user)
{
    SCOPED_FD fd = openat(directory, name, PIN);
    struct stat st, named;

    if (fd >= 0 && fstat(fd, &st) == 0 && st.st_uid == 0 &&
        (st.st_mode & S_IFMT) == type &&
        fstatat(directory, name, &named, AT_SYMLINK_NOFOLLOW) == 0 &&
        named.st_ino == st.st_ino && (named.st_nlink == 1 || type == S_IFDIR))
        (void)!fchownat(fd, "", user, (gid_t)-1, AT_EMPTY_PATH);
}

void
shared_reclaim(const char *directory, uid_t user)
{
    DIR *dir = opendir(directory);

    if (!dir)
        return;
    give(dirfd(dir), ".", S_IFDIR, user);
    give(dirfd(dir), "@ballast", S_IFDIR, user);
    for (const struct dirent *e; (e = readdir(dir));)
        if (fnmatch(ROOTS_FILES, e->d_name, FNM_EXTMATCH) == FNM_NOMATCH)
            give(dirfd(dir), e->d_name, S_IFREG, user);
    closedir(dir);
}

void
shared_reclaim_socket(const char *path, uid_t user)
{
    if (path)
        give(AT_FDCWD, path, S_IFSOCK, user);
}

static int
set_group(int fd, gid_t group)
{
    struct helper_call c = {
        .request = {.op = HELPER_SET_GROUP, .args = {group}},
        .fds = {fd},
        .nfds = 1};

    if (helper_is_used())
        return helper_call(&c);
    return fchownat(fd, "", (uid_t)-1, group, AT_EMPTY_PATH) < 0 ? -errno : 0;
}

int
shared_socket_allow(const char *path, gid_t group)
{
    SCOPED_FD fd = open(path, PIN);
    struct stat st;
    char link[32];
    int err;

    if (fd < 0 || fstat(fd, &st) < 0)
        return -errno;
    err = S_ISSOCK(st.st_mode) ? set_group(fd, group) : -ENOTSOCK;
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    return !err && chmod(link, 0660) < 0 ? -errno : err;
}
