/* SPDX-License-Identifier: BSD-3-Clause */
/* RUNDIR/LUN@PEER.forced, the record of detourctl gone --force.  Only
 * ctl/gone/ctl_blocked.c knows its content; the proxy reports that it exists. */
#ifndef DETOUR_COMMON_FILE_FORCED_H
#define DETOUR_COMMON_FILE_FORCED_H

#include <stdlib.h>
#include <sys/stat.h>
#include <time.h>

#include "common/file/shared.h"

/* For the run directory, the LUN and the peer. */
#define FORCED_PATH "%s/%s@%s.forced"

/* The file counts for this long after its time of modification. */
constexpr time_t FORCED_S = 600;

/* forced_is_valid - is such a file at path, and does it still count?  Sets *st. */
static inline bool
forced_is_valid(const char *path, struct stat *st)
{
    return lstat(path, st) == 0 && shared_is_trusted(st) &&
           llabs(time(nullptr) - st->st_mtime) <= FORCED_S;
}

#endif
