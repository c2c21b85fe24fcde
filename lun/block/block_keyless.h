/* SPDX-License-Identifier: BSD-3-Clause */
/* A path that carries writes, but that the array refuses to register.
 *
 * Linux chooses the path of each write, so a host with such a path cannot use
 * its device.  It counts as unregistered, and a peer carries its I/O.  A refused
 * REGISTER alone means nothing, because a port that is starting or standing by
 * gets no writes.  So the paths are examined only after a write has conflicted.
 */
#ifndef DETOUR_LUN_BLOCK_KEYLESS_H
#define DETOUR_LUN_BLOCK_KEYLESS_H

#include <stdatomic.h>

#include "lun/disk/sysfs.h"
#include "lun/lun.h"

struct block;

/* Starts zeroed.  Only lun_register writes it, but for conflict. */
struct block_keyless {
    atomic_bool conflict;      /* since the last complete registration */
    char path[SYSFS_NAME_MAX]; /* written under the block's lock; "": none */
    uint64_t key;              /* that it lacks, and that is to be replaced */
    unsigned tries;
    uint64_t retry_ms;
    uint64_t fail_again_ms; /* no path is failed in its map before */
};

/* block_keyless_waits - is it too early to try another key?  Each one pauses
 * the host's other processes.  No wait outlasts the path's use. */
bool block_keyless_waits(struct block *b);

/* block_keyless_check - may key, which is among keys, be adopted?
 *
 * returns: 0 yes; 1 a path in use lacks it: take another key at once
 * errors:  -ENOKEY a path lacks that one too
 */
int block_keyless_check(struct block *b, uint64_t key,
                        const struct lun_keys *keys, uint64_t deadline_ms);

#endif
