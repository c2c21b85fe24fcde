/* SPDX-License-Identifier: BSD-3-Clause */
/* RUNDIR/LUN@@own.lock.  A host's processes take turns at fencing single paths by
 * this lock, and the file tells each of them what the others have done. */
#ifndef DETOUR_LUN_BLOCK_KEY_RECORD_H
#define DETOUR_LUN_BLOCK_KEY_RECORD_H

#include "lun/block/machine/table.h"

/* The process name for hostlock_open. */
#define KEY_RECORD_LOCK "@own"

/* A missing key does not show whether its abort has completed.  This does. */
struct key_record {
    /* The file has another version, and may hide a fence that has not completed. */
    bool unreadable;

    /* A key without any path: a fence of single paths has not completed. */
    struct key_carriers carriers;
};

/* key_record_load - an empty file or no file (fd -1) gives an empty record. */
struct key_record key_record_load(int fd);

/* key_record_save - errors: -errno. */
[[nodiscard]] int key_record_save(int fd, const struct key_record *r);

#endif
