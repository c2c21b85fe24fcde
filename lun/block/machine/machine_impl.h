/* SPDX-License-Identifier: BSD-3-Clause */
/* What the files of the key's state machine share. */
#ifndef DETOUR_LUN_BLOCK_KEY_MACHINE_IMPL_H
#define DETOUR_LUN_BLOCK_KEY_MACHINE_IMPL_H

#include "lun/block/machine/machine.h"
#include "lun/keys/key.h"

/* A state's function either sets m->action or enters another state. */
struct key_step {
    const struct key_result *r;
    enum key_do done;      /* KEY_DO_NOTHING: the state has just been entered */
    int error;             /* of that action */
    struct key_path *path; /* its path; never NULL, but perhaps down for good */
};

void key_step_register(struct key_machine *m, const struct key_step *s);
void key_checking(struct key_machine *m, const struct key_step *s);

/* The states under the exclusive lock. */
void key_assessing(struct key_machine *m, const struct key_step *s);
void key_aborting(struct key_machine *m, const struct key_step *s);
void key_registering(struct key_machine *m, const struct key_step *s);
void key_sealing(struct key_machine *m, const struct key_step *s);

/* key_finish - end the registration with error, which may be 0. */
void key_finish(struct key_machine *m, const struct key_step *s, int error);

/* key_act - set an action about key whose time does not depend on the caller's
 * deadline, because its next call can use the result. */
void key_act(struct key_machine *m, const struct key_step *s, enum key_do what,
             uint64_t key);

/* key_replace_by - enter KEY_REGISTERING.  old: what the paths have now, or 0. */
enum key_kind {
    KEY_ORDINARY,
    KEY_TEMPORARY
};
void key_replace_by(struct key_machine *m, enum key_kind kind, uint64_t old);

/* Evidence about the writes of key, all of which Linux has returned.
 *
 * key_paths_are_logged_in - is that so for each path that has had key?  Never on an
 *     array that keeps old sessions.
 * key_is_whole - if key is listed, does each path that may hold them still have it? */
bool key_paths_are_logged_in(const struct key_machine *m,
                             const struct key_step *s, uint64_t key);
bool key_is_whole(const struct key_machine *m, uint64_t key);

/* key_misses_a_path - without a reservation, a path carries writes even if it lacks the
 * key.  May one of these disks be such a path, and not have logged in since?  Then
 * nothing that is known about key covers its writes. */
bool key_misses_a_path(const struct key_machine *m, const struct key_step *s,
                       uint64_t key, uint64_t disks);

/* key_possible_paths - those that may have a key of this host; none if Linux has
 * removed one of them. */
struct ledger_paths key_possible_paths(const struct key_machine *m);

/* key_enter - the only place where the state changes. */
void key_enter(struct key_machine *m, enum key_state next);

/* key_visit - the next path that has not had this state's command, has a link at
 * least that good, and holds one of the KEY_BITs; or NULL. */
#define KEY_BIT(holding) (1U << (holding))
#define KEY_ANY          (~0U)
struct key_path *key_visit(struct key_machine *m, enum key_link link,
                           unsigned holdings);

/* key_command - set an action on one path.  from may be 0. */
void key_command(struct key_machine *m, enum key_do what, const char *path,
                 uint64_t from, uint64_t key);

/* key_ask - ask a path whether it has key.  That raises PRGENERATION, so the
 * listing is consulted first. */
void key_ask(struct key_machine *m, const char *path, uint64_t key);

/* key_lose - end the registration, if it stands. */
void key_lose(struct key_machine *m, const char *why);

/* key_settle - these causes are owed no more. */
void key_settle(struct key_machine *m, unsigned causes);

/* key_follow_paths - take the paths from r.  A Fibre Channel path counts as logged in
 * only if the present doubt does not concern it. */
void key_follow_paths(struct key_machine *m, const struct key_result *r);

/* key_path_has_returned - may a path that is up lack the key? */
bool key_path_has_returned(const struct key_machine *m);

static inline bool
key_is_listed(const struct key_listing *l, uint64_t key)
{
    return key_among(l->keys, l->n, key);
}

#endif
