/* SPDX-License-Identifier: BSD-3-Clause */
/* Carries out the decisions of the key's state machine. */
#ifndef DETOUR_LUN_BLOCK_KEY_ACTIONS_H
#define DETOUR_LUN_BLOCK_KEY_ACTIONS_H

#include "common/link/rival.h"
#include "lun/block/machine/machine.h"
#include "lun/fence/fence.h"
#include "common/file/hostlock.h"

struct block;

/* What lasts from one action to the next; the key thread's own. */
struct key_actions {
    struct lun_keys keys; /* of KEY_DO_READ */
    struct fence fence;
    struct rival rival;
    struct hostlock clearing; /* notice_begin_clearing */
};

/* key_actions_run - carry out a, and put what it gives into r.
 *
 * returns: the value for r->error
 */
int key_actions_run(struct block *b, struct key_actions *x,
                    const struct key_action *a, struct key_result *r);

/* key_action_is_command - it may hang, and uses nothing that lun_close ends. */
static inline bool
key_action_is_command(const struct key_action *a)
{
    return a->what == KEY_DO_CHANGE || a->what == KEY_DO_REGISTER;
}

/* The rest changes no key.  Any thread, without a lock. */

/* key_sample_paths - the paths as Linux has them now. */
void key_sample_paths(struct block *b, struct key_table *t);

/* key_name_ports - add their ports, which takes longer. */
void key_name_ports(struct block *b, struct key_table *t);

/* key_post_receipt - a peer has fenced this host after key, which may be 0. */
void key_post_receipt(const struct block *b, uint64_t key);

/* key_of_epoch - the key that the host's processes agree on; 0: none yet.
 *
 * errors:  -errno
 */
int key_of_epoch(const struct block *b, uint64_t *key);

/* key_reserve - reserve the LUN with key, if the reading shows that to be due.
 *
 * errors:  -EKEYREJECTED no path has key; those of lun_register
 */
int key_reserve(struct block *b, const struct lun_keys *keys, uint64_t key,
                uint64_t deadline_ms);

#endif
