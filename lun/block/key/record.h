/* SPDX-License-Identifier: BSD-3-Clause */
/* RUNDIR/LUN@@own.lock.  A host's processes take turns at fencing its keys by
 * this lock, and the file tells each of them what the others have done. */
#ifndef DETOUR_LUN_BLOCK_KEY_RECORD_H
#define DETOUR_LUN_BLOCK_KEY_RECORD_H

#include "lun/block/key/table.h"

/* The process name for hostlock_open. */
#define KEY_RECORD_LOCK "@own"

/* A missing key does not show whether its abort has completed.  This does. */
struct key_record {
    /* fences of old keys, each named by the new key; 0: none */
    uint64_t begun; /* it has not completed */
    uint64_t done;
    uint64_t late_ms; /* clock_real_ms at which begun has timed out; or 0 */

    /* A key without any path: a fence of single paths has not completed. */
    struct key_carriers carriers;
    /* The paths that took a key when it was made.  This says nothing of the
     * writes of earlier keys. */
    struct key_carriers registered;
};

/* key_record_load - an empty file or no file (fd -1) gives an empty record.  One
 * of an unknown version reports a fence that has not completed. */
struct key_record key_record_load(int fd);

/* key_record_save - errors: -errno. */
int key_record_save(int fd, const struct key_record *r);

/* key_record_use - note in a process's own lock file that it writes with key.
 * key_record_used - the key that its predecessor has noted; 0: none. */
void key_record_use(int fd, uint64_t key);
uint64_t key_record_used(int fd);

#endif
