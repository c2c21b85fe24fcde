/* SPDX-License-Identifier: BSD-3-Clause */
/* What the files of the key's state machine share. */
#ifndef DETOUR_LUN_BLOCK_KEY_MACHINE_IMPL_H
#define DETOUR_LUN_BLOCK_KEY_MACHINE_IMPL_H

#include "lun/block/key/machine.h"
#include "lun/keys/key.h"

/* A state's function either sets m->action or enters another state. */
struct key_step {
    const struct key_result *r;
    enum key_do done;      /* KEY_DO_NOTHING: the state has just been entered */
    int error;             /* of that action */
    struct key_path *path; /* its path; never NULL, but perhaps down for good */
};

void key_step_register(struct key_machine *m, const struct key_step *s);
void key_step_paths(struct key_machine *m, const struct key_step *s);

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

/* key_path_has_returned - may a path that is up lack the key? */
bool key_path_has_returned(const struct key_machine *m);

/* key_tend_path_debt - in KEY_IDLE: settle it, wait, or begin its fence. */
void key_tend_path_debt(struct key_machine *m, uint64_t now_ms);

static inline bool
key_is_listed(const struct key_listing *l, uint64_t key)
{
    return key_among(l->keys, l->n, key);
}

static inline bool
key_stands(const struct key_listing *l, uint64_t key)
{
    return key_standing(l->keys, l->n, key) != 0;
}

#endif
