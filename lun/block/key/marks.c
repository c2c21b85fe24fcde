/* SPDX-License-Identifier: BSD-3-Clause */
/* Shows the host's other processes whether this one may still write. */
#include "lun/block/key/key.h"
#include "lun/keys/writer_mark.h"

void
block_key_mark_locked(struct block *b, uint64_t key)
{
    struct key_view v = key_owner_view(b->key);

    if (b->drains || b->preceded)
        return;
    writer_mark_set(b->lock_of_process.fds[0], v.doubted ?: key,
                    key ? WRITER_ANY_DISK : v.disks);
    b->marked = true;
}

void
block_drop_lock_locked(struct block *b)
{
    if (!b->drop_lock || b->orphans > 0 || key_owner_view(b->key).needs_lock)
        return;
    block_key_mark_locked(b, 0);
    block_host_drop(b);
    b->drop_lock = false;
}
