/* SPDX-License-Identifier: BSD-3-Clause */
/* The system calls that take a path. */
#include <dirent.h>
#include <fcntl.h>
#include <unistd.h>

#include "tests/sim/host.h"
#include "tests/sim/os/fs.h"
#include "tests/sim/san/device.h"

struct name {
    struct name *next;
    struct inode *inode, *synced; /* NULL: there is no such file */
    char path[];
};

static bool
starts_with(const char *text, const char *start)
{
    return strncmp(text, start, strlen(start)) == 0;
}

static struct name *
name_of(struct host *h, const char *path)
{
    struct name **n = &h->files;

    while (*n && strcmp((*n)->path, path) != 0)
        n = &(*n)->next;
    if (!*n) {
        *n = zalloc(sizeof **n + strlen(path) + 1);
        strcpy((*n)->path, path);
    }
    return *n;
}

void
fs_put(struct host *h, const char *path, mode_t mode, const char *text)
{
    struct name *n = name_of(h, path);

    n->inode = n->synced = inode_create(mode);
    inode_write(n->inode, text, strlen(text), 0);
    inode_sync(n->inode);
}

void
fs_sync_names(struct host *h)
{
    for (struct name *n = h->files; n; n = n->next)
        n->synced = n->inode;
}

void
fs_power_off(struct host *h)
{
    for (struct name *n = h->files; n; n = n->next) {
        n->inode = starts_with(n->path, RUNDIR "/") ? NULL : n->synced;
        if (n->inode)
            inode_power_off(n->inode);
    }
}

REPLACE(int, open, const char *path, int flags, ...)
{
    struct name *n;
    int fd;

    if (starts_with(path, "/sys/"))
        return sys_open(path);
    if (starts_with(path, "/dev/"))
        return blockdev_open(path);
    n = name_of(current->host, path);
    if (n->inode ? flags & O_EXCL : !(flags & O_CREAT))
        return fail_with(n->inode ? EEXIST : ENOENT);
    if (!n->inode)
        n->inode = inode_create(S_IFREG | 0600);
    if (flags & O_TRUNC)
        n->inode->st.st_size = 0;
    fd = inode_open(n->inode);
    if (flags & O_APPEND)
        ((struct file *)file_of(fd, NULL))->position = n->inode->st.st_size;
    return fd;
}

__typeof__(fdopen) __wrap_fdopen;
__typeof__(fstat) __wrap_fstat;

REPLACE(FILE *, fopen, const char *path, const char *mode)
{
    int fd = __wrap_open(
        path, *mode == 'r' ? 0 : O_CREAT | (*mode == 'a' ? O_APPEND : O_TRUNC));

    return fd < 0 ? NULL : __wrap_fdopen(fd, mode);
}

REPLACE(int, mkostemp, char *path, int flags)
{
    int fd = -1;

    for (unsigned i = 0; fd < 0 && i < 1000000; i++) {
        sprintf(path + strlen(path) - 6, "%06u", i);
        fd = __wrap_open(path, flags | O_CREAT | O_EXCL);
    }
    return fd;
}

REPLACE(int, stat, const char *path, struct stat *st)
{
    int fd = __wrap_open(path, O_RDONLY);

    return fd < 0 || __wrap_fstat(fd, st) < 0 ? -1 : file_close(fd);
}

REPLACE(int, lstat, const char *path, struct stat *st)
{
    return __wrap_stat(path, st);
}

REPLACE(int, access, const char *path, int mode UNUSED)
{
    return __wrap_stat(path, &(struct stat){0});
}

static int
add_name(const char *path, struct inode *i)
{
    struct name *n = name_of(current->host, path);

    if (!i || n->inode)
        return fail_with(i ? EEXIST : ENOENT);
    n->inode = i;
    return 0;
}

REPLACE(int, mknod, const char *path, mode_t mode, dev_t dev UNUSED)
{
    return add_name(path, inode_create(mode));
}

REPLACE(int, mkdir, const char *path, mode_t mode)
{
    return add_name(path, inode_create(S_IFDIR | mode));
}

REPLACE(int, link, const char *from, const char *to)
{
    return add_name(to, name_of(current->host, from)->inode);
}

REPLACE(int, unlink, const char *path)
{
    struct name *n = name_of(current->host, path);

    if (!n->inode)
        return fail_with(ENOENT);
    n->inode = NULL;
    return 0;
}

REPLACE(int, rmdir, const char *path)
{
    return __wrap_unlink(path);
}

REPLACE(int, rename, const char *from, const char *to)
{
    struct inode *i = name_of(current->host, from)->inode;

    if (i)
        name_of(current->host, to)->inode = i;
    return __wrap_unlink(from);
}

/* ---- directories ---- */

struct directory {
    struct file file;
    int fd;
    char path[200];
    struct dirent entry;
    struct listing listing;
};

static const struct file_type directory_type;

void
listing_add(struct listing *l, const char *format, ...)
{
    va_list ap;

    if (l->n == COUNT(l->names))
        abort();
    va_start(ap, format);
    vsnprintf(l->names[l->n++], sizeof *l->names, format, ap);
    va_end(ap);
}

static int
list(const char *path, struct listing *l)
{
    size_t len = strlen(path);

    l->n = 0;
    if (starts_with(path, "/sys/")) {
        sysfs_list(path, l);
        return 0;
    }
    for (struct name *n = current->host->files; n; n = n->next)
        if (n->inode && starts_with(n->path, path) &&
            strrchr(n->path, '/') == n->path + len)
            listing_add(l, "%s", n->path + len + 1);
    return __wrap_access(path, F_OK);
}

REPLACE(DIR *, opendir, const char *path)
{
    struct directory *d = NEW(struct directory);

    snprintf(d->path, sizeof d->path, "%s", path);
    d->fd = file_install(&d->file, &directory_type);
    if (list(path, &d->listing) == 0)
        return (DIR *)d;
    file_close(d->fd);
    return NULL;
}

REPLACE(struct dirent *, readdir, DIR *dir)
{
    struct directory *d = (struct directory *)dir;

    if (d->listing.n == 0)
        return NULL;
    memcpy(d->entry.d_name, d->listing.names[--d->listing.n],
           sizeof *d->listing.names);
    return &d->entry;
}

REPLACE(int, dirfd, DIR *dir)
{
    return ((struct directory *)dir)->fd;
}

REPLACE(int, closedir, DIR *dir)
{
    return file_close(__wrap_dirfd(dir));
}

REPLACE(int, unlinkat, int fd, const char *name, int flags UNUSED)
{
    struct directory *d = file_of(fd, &directory_type);
    char path[400];

    if (!d)
        return -1;
    snprintf(path, sizeof path, "%s/%s", d->path, name);
    return __wrap_unlink(path);
}

REPLACE(int, scandir, const char *path, struct dirent ***entries,
        int (*wanted)(const struct dirent *),
        int (*compare)(const struct dirent **, const struct dirent **))
{
    static struct listing l;
    size_t n = 0;

    if (list(path, &l) < 0)
        return -1;
    *entries = zalloc(l.n * sizeof(void *));
    for (size_t i = 0; i < l.n; i++) {
        struct dirent *e = NEW(struct dirent);

        strcpy(e->d_name, l.names[i]);
        if (!wanted || wanted(e))
            (*entries)[n++] = e;
        else
            free(e);
    }
    if (compare)
        qsort(*entries, n, sizeof(void *), (comparison_fn_t)compare);
    return (int)n;
}
