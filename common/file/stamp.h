/* SPDX-License-Identifier: BSD-3-Clause */
/* Tells whether a file has changed, or another one has taken its place. */
#ifndef DETOUR_STAMP_H
#define DETOUR_STAMP_H

#include <stdbool.h>
#include <stdint.h>
#include <string.h>
#include <sys/stat.h>

#include "common/file/guarded.h"

/* All zeroes: there is no such file.  It has no padding. */
struct stamp {
    uint64_t device, inode, mode, size, changed_ns;
};

/* stamp_of - the file that path leads to now; path may be NULL. */
static inline struct stamp
stamp_of(const char *path)
{
    struct stat st;

    if (!path || guarded_stat(path, &st) < 0)
        return (struct stamp){0};
    return (struct stamp){st.st_dev, st.st_ino, st.st_mode,
                          (uint64_t)st.st_size,
                          (uint64_t)st.st_ctim.tv_sec * 1000000000 +
                              (uint64_t)st.st_ctim.tv_nsec};
}

/* stamp_renew - set *s to the stamp of path.  Returns whether that differs. */
static inline bool
stamp_renew(struct stamp *s, const char *path)
{
    struct stamp before = *s;

    *s = stamp_of(path);
    return memcmp(s, &before, sizeof before) != 0;
}

#endif
