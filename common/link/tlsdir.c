/* SPDX-License-Identifier: BSD-3-Clause */
/* The directory of certificates that libnbd wants, made of the configured
 * files.
 *
 * Its owner holds a shared flock on it for as long as it lives; whoever gets
 * an exclusive one may remove it.  The kernel drops the lock of a process
 * that was killed, and no process number can mislead us.
 */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/log.h"
#include "common/link/tlsdir.h"
#include "common/link/tlsdir_copy.h"
#include "common/scoped.h"

#define PREFIX       "tls."
#define DRAFT        "new"
#define ROOTS_PARENT "/run/detour-tls"

/* In the order of enum tlsdir_file. */
static const char *const names[] = {"ca-cert.pem", "client-cert.pem",
                                    "client-key.pem", "ca-crl.pem"};
#define NNAMES (sizeof names / sizeof names[0])

struct tlsdir {
    char path[PATH_MAX];
    struct tlsdir_copy files[NNAMES]; /* with absolute names */
    bool linked[NNAMES]; /* the link leads to the copy, not to the file */
    int fd;              /* holds the lock */
    const struct config *config; /* or NULL */
    char told[512];              /* what was wrong at the last look */
};

static int
link_files(struct tlsdir *d)
{
    for (size_t i = 0; i < NNAMES; i++) {
        const struct tlsdir_copy *c = &d->files[i];
        bool first = !d->linked[i] && c->fd >= 0 && access(c->path, R_OK) == 0;

        /* In one step: without ca-crl.pem, libnbd would check no CRL. */
        if (first) {
            unlinkat(d->fd, DRAFT, 0);
            d->linked[i] = symlinkat(c->path, d->fd, DRAFT) == 0 &&
                           renameat(d->fd, DRAFT, d->fd, names[i]) == 0;
        }
        if (c->source &&
            symlinkat(d->linked[i] ? c->path : c->source, d->fd, names[i]) ==
                -1 &&
            errno != EEXIST)
            return -1;
    }
    return 0;
}

static bool
is_refused(const struct tlsdir *d)
{
    for (size_t i = 0; i < NNAMES; i++)
        if (d->files[i].again_ms)
            return true;
    return false;
}

static void
refresh(struct tlsdir *d)
{
    char why[sizeof d->told] = "";

    if (tlsdir_copy_refresh(d->files, d->config, why, sizeof why)) {
        if (!is_refused(d))
            d->told[0] = '\0';
        return;
    }
    if (strcmp(why, d->told) != 0)
        log_error("%s; fix this file: until then, failover uses the last valid "
                  "version that this process read, if any",
                  why);
    memcpy(d->told, why, sizeof why);
}

static void
empty_dir(int fd)
{
    for (size_t i = 0; i < NNAMES; i++)
        unlinkat(fd, names[i], 0);
    unlinkat(fd, DRAFT, 0);
}

/* Ours, locked and not just taken away by a cleaner? */
static bool
still_there(const char *path, int fd)
{
    struct stat by_name, by_fd;

    return stat(path, &by_name) == 0 && fstat(fd, &by_fd) == 0 &&
           by_name.st_dev == by_fd.st_dev && by_name.st_ino == by_fd.st_ino;
}

/* Returns 1, 0 when a cleaner was quicker, or -1. */
static int
try_dir(struct tlsdir *d, const char *rundir)
{
    if (snprintf(d->path, PATH_MAX, "%s/" PREFIX "XXXXXX", rundir) >=
        PATH_MAX) {
        errno = ENAMETOOLONG;
        return -1;
    }
    if (mkdtemp(d->path) == NULL)
        return -1;
    d->fd = open(d->path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (d->fd == -1)
        return errno == ENOENT ? 0 : -1;
    if (flock(d->fd, LOCK_SH) == -1)
        return -1;
    if (still_there(d->path, d->fd))
        return 1;
    close(d->fd);
    d->fd = -1;
    return 0;
}

static void
clean_one(int rundir, const char *name)
{
    SCOPED_FD fd =
        openat(rundir, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);

    if (fd != -1 && flock(fd, LOCK_EX | LOCK_NB) == 0) {
        empty_dir(fd);
        unlinkat(rundir, name, AT_REMOVEDIR);
    }
}

/* What cannot be removed stays; that harms nobody. */
static void
clean(const char *rundir)
{
    DIR *dir = opendir(rundir);
    struct dirent *e;

    if (dir == NULL)
        return;
    while ((e = readdir(dir)))
        if (strncmp(e->d_name, PREFIX, strlen(PREFIX)) == 0)
            clean_one(dirfd(dir), e->d_name);
    closedir(dir);
}

static int
fill(struct tlsdir *d, const char *rundir, const struct tlsdir_files *f)
{
    const char *sources[NNAMES] = {f->ca, f->cert, f->key, f->crl};
    char why[sizeof d->told];
    int r;

    d->config = f->config;
    for (size_t i = 0; i < NNAMES; i++)
        d->files[i] = (struct tlsdir_copy){.source = sources[i], .fd = -1};
    do
        r = try_dir(d, rundir);
    while (r == 0);
    if (r == -1)
        return -1;
    /* The first tlsdir_mend logs what is wrong; detourctl check has its own
     * words for it. */
    if (!tlsdir_copy_refresh(d->files, d->config, why, sizeof why))
        for (size_t i = 0; i < NNAMES; i++)
            d->files[i].judged = false;
    return link_files(d);
}

bool
tlsdir_mend(struct tlsdir *d)
{
    int fd;

    if (!still_there(d->path, d->fd)) {
        if (mkdir(d->path, 0700) == -1 && errno != EEXIST)
            return false;
        fd = open(d->path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
        if (fd == -1)
            return false;
        if (flock(fd, LOCK_SH | LOCK_NB) == -1) {
            close(fd); /* a cleaner has it: next time */
            return false;
        }
        close(d->fd);
        d->fd = fd;
    }
    refresh(d);
    return link_files(d) == 0;
}

/* The owner of rundir could replace root's directory, and with it the CA. */
static const char *
safe_parent(const char *rundir)
{
    struct stat st;

    if (geteuid() != 0 || stat(rundir, &st) < 0 || st.st_uid == 0)
        return rundir;
    (void)mkdir(ROOTS_PARENT, 0700);
    return access(ROOTS_PARENT, W_OK) == 0 ? ROOTS_PARENT : P_tmpdir;
}

struct tlsdir *
tlsdir_create(const char *rundir, const struct tlsdir_files *f)
{
    struct tlsdir *d = calloc(1, sizeof *d);
    int err;

    if (d == NULL)
        return NULL;
    d->fd = -1;
    rundir = safe_parent(rundir);
    clean(rundir);
    if (fill(d, rundir, f) == 0)
        return d;
    err = errno;
    tlsdir_destroy(d);
    errno = err;
    return NULL;
}

const char *
tlsdir_path(const struct tlsdir *d)
{
    return d->path;
}

void
tlsdir_destroy(struct tlsdir *d)
{
    if (d == NULL)
        return;
    if (d->fd != -1) {
        empty_dir(d->fd);
        rmdir(d->path);
        close(d->fd);
    }
    for (size_t i = 0; i < NNAMES; i++)
        if (d->files[i].fd >= 0)
            close(d->files[i].fd);
    free(d);
}
