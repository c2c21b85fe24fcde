/* SPDX-License-Identifier: BSD-3-Clause */
/* Ends the commands that a fence or a reset has dropped, by closing their iSCSI
 * connection.  evidence.h decides which disks have some.
 *
 * Linux would time such a command out after a minute.  The array then knows no such
 * task, so Linux resets the LUN (iscsi_eh_abort()).  That drops the commands of the
 * other hosts, which do the same a minute later.
 *
 * Closing proves nothing about a write.  Linux sends it again after the login, and it
 * stays in flight until that copy has ended.  So the host still takes no new key, and
 * the array rejects the copy of a fenced host.
 *
 * The processes of a host close one connection at a time, whatever their LUNs.
 * All LUNs of that session wait for its login: lun/block/disks/pause.h.
 *
 * threads: the watcher
 */
#ifndef DETOUR_LUN_DROPPED_RECONNECT_H
#define DETOUR_LUN_DROPPED_RECONNECT_H

#include "lun/block/watch/watch.h"

struct reconnect;

/* What other threads reach through watch.h. */
struct reconnect_shared {
    _Atomic uint64_t key,
        lost_key;         /* of the present and an ended registration */
    atomic_bool fenced;   /* by a peer's word */
    atomic_bool active;   /* reconnect_is_active */
    atomic_bool possible; /* reconnect_is_possible */
};

/* reconnect_create - NULL: no memory.  b->opt must be set.
 * reconnect_destroy - NULL is fine. */
struct reconnect *reconnect_create(struct block *b);
void reconnect_destroy(struct reconnect *r);

/* reconnect_note_reset - the disk at this address ("3:0:0:1"), of any LUN, has
 * reported a reset. */
void reconnect_note_reset(struct reconnect *r, const char *address);

/* reconnect_tend - act on the above.  It never waits for a device.  Call it each
 * second, and at the time that it returns. */
uint64_t reconnect_tend(struct reconnect *r);

#endif
