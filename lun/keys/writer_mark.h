/* SPDX-License-Identifier: BSD-3-Clause */
/* The content of RUNDIR/LUN@PROCESS.lock: may the array hold a write of that process?
 *
 * A process sets its mark before it writes, and clears it before it releases the
 * host's lock.  So a mark that is set while another process has that lock
 * exclusively shows a crash, or a write that Linux has failed.
 *
 * A full or emptied rundir can leave a process without a mark.  If that process runs,
 * or has left a boot mark, it may have a write under the host's last key. */
#ifndef DETOUR_LUN_KEYS_WRITER_MARK_H
#define DETOUR_LUN_KEYS_WRITER_MARK_H

#include "lun/keys/ledger.h"

/* A set of paths has one bit for each: path_bit in lun/block/base/path_set.h. */
constexpr uint64_t WRITER_ANY_DISK = UINT64_MAX;

/* Which keys of a host may have writes in the array.  Starts zeroed. */
struct writer_doubt {
    bool any;
    bool earlier_boot;       /* some are from before this boot */
    uint64_t oldest, newest; /* 0: the epoch was lost */
    uint64_t disks;          /* the paths that may have them */
};

/* writer_mark_set - key may have such writes on these disks; 0 clears the mark.
 * writer_mark_get - that key, or 0.
 * writer_mark_exists - has the file a mark, even a cleared one?
 *
 * shapes:  fd is that of the lock file; to set a mark, the caller holds the lock
 */
void writer_mark_set(int fd, uint64_t key, uint64_t disks);
uint64_t writer_mark_get(int fd);
bool writer_mark_exists(int fd);

/* For iscsi://, which sets no mark, but can follow a process on a kernel device.
 *
 * writer_mark_of_predecessor - the key in the mark of opt->process, or 0.
 * writer_mark_remove - before the first write.  A cleared mark would tell a later
 * process on a kernel device that this one has left none. */
uint64_t writer_mark_of_predecessor(const struct lun_options *opt);
void writer_mark_remove(const struct lun_options *opt);

/* writer_doubt_add - add key, unless g shows that its writes are over. */
void writer_doubt_add(struct writer_doubt *d, const struct ledger *g,
                      uint64_t key, uint64_t disks);

/* writer_marks_collect - add the marks of the host's other processes, running or not.
 *
 * errors:  -errno
 */
int writer_marks_collect(const struct lun_options *opt, const struct ledger *g,
                         struct writer_doubt *d);

#endif
