/* SPDX-License-Identifier: BSD-3-Clause */
/* Decides whether a LUN without a reservation is to be reserved now.
 *
 * A reservation refuses the writes of every initiator without a key.  So the
 * first one waits until all hosts have registered, or for a command.  One that
 * the array has lost is restored at once, because fences depend on it.
 *
 * Pure functions, shared by both backends; tests/model/first.pml is the model.
 */
#ifndef DETOUR_LUN_RESERVE_RULE_H
#define DETOUR_LUN_RESERVE_RULE_H

#include <stdbool.h>
#include <stdint.h>

#include "lun/lun.h"

/* The registrations of a reserved LUN when this host last looked. */
struct reserve_memory {
    char id[LUN_ID_MAX]; /* of the LUN; "": nothing is remembered */
    uint32_t generation; /* PRGENERATION */
    uint32_t keys;       /* distinct keys, or RESERVE_LOST */
};

/* A process has seen that the reservation was lost, and not yet that it is back. */
constexpr uint32_t RESERVE_LOST = UINT32_MAX;

/* reserve_rule_missing - the members of opt that have no key among keys.
 *
 * returns: bit i is set for opt->members[i]
 */
uint32_t reserve_rule_missing(const struct lun_options *opt,
                              const struct lun_keys *keys);

/* reserve_rule_remember - the memory of the reserved LUN id with these keys. */
struct reserve_memory reserve_rule_remember(const char *id,
                                            const struct lun_keys *keys);

/* reserve_rule_lost - did the array lose the reservation that an earlier
 * process saw on the LUN id?  false also if it was released on purpose.
 *
 * shapes:  keys were read from the LUN while it had no reservation
 * source:  SPC-4 6.15.2: REGISTER, PREEMPT and CLEAR increment PRGENERATION,
 *          and a power-on reset sets it to zero
 */
bool reserve_rule_lost(const struct reserve_memory *memory, const char *id,
                       const struct lun_keys *keys);

/* reserve_rule_due - is the LUN, which has no reservation, to be reserved?
 *
 * shapes:  lost: it was reserved, and nobody released it on purpose;
 *          missing: as from reserve_rule_missing
 */
bool reserve_rule_due(enum lun_reserve mode, bool lost, uint32_t missing);

#endif
