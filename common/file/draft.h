/* SPDX-License-Identifier: BSD-3-Clause */
/* Replaces a file in one step: readers see the old content or all of the new. */
#ifndef DETOUR_DRAFT_H
#define DETOUR_DRAFT_H

#include <limits.h>
#include <sys/types.h>

struct draft {
    int fd; /* to write the new content to */
    char name[PATH_MAX];
    const char *path;
};

enum draft_flags {
    DRAFT_SYNC = 1,      /* the content is on disk before it gets the name */
    DRAFT_IF_ABSENT = 2, /* a file that exists stays, which is no error */
    DRAFT_KEEP_OPEN = 4, /* the caller closes fd, also after an error */
};

/* draft_begin - create an empty file beside path, which must outlive d.
 *
 * errors:  -errno; draft_end must follow all the same */
int draft_begin(struct draft *d, const char *path, mode_t mode);

/* draft_end - give the draft its name if error is 0, and else remove it.
 *
 * returns: error, or -errno of this step */
int draft_end(struct draft *d, int error, unsigned flags);

#endif
