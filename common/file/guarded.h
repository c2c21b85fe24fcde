/* SPDX-License-Identifier: BSD-3-Clause */
/* Reads detour.conf and the files that it names, which may be root's alone.
 * A process that is denied access asks its helper, if it has one. */
#ifndef DETOUR_GUARDED_H
#define DETOUR_GUARDED_H

#include <sys/stat.h>

/* guarded_open, guarded_stat - as open(2) for reading, and stat(2). */
int guarded_open(const char *path);
int guarded_stat(const char *path, struct stat *st);

struct guarded_copy {
    int fd;
    char path[32];
};

/* GUARDED_COPY - declare an empty copy that is closed at the end of its block. */
#define GUARDED_COPY(name)                                                     \
    __attribute__((cleanup(guarded_copy_fini))) struct guarded_copy name = {   \
        .fd = -1}
void guarded_copy_fini(struct guarded_copy *copy);

/* guarded_path - a name under which a library can read the file at path: path
 * itself, or that of a copy in memory, which replaces the one in *copy.
 *
 * errors:  NULL and errno
 */
const char *guarded_path(const char *path, struct guarded_copy *copy);

#endif
