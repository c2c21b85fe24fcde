/* SPDX-License-Identifier: BSD-3-Clause */
/* Decides whether a LUN without a reservation is to be reserved now. */
#include "lun/keys/reserve_rule.h"

#include <stdio.h>
#include <string.h>

#include "lun/keys/key.h"

uint32_t
reserve_rule_missing(const struct lun_options *opt, const struct lun_keys *keys)
{
    uint32_t missing = 0;

    for (size_t i = 0; i < opt->nmembers; i++)
        if (key_newest(keys->keys, keys->n, opt->cluster_number,
                       opt->members[i].number) == 0)
            missing |= UINT32_C(1) << i;
    return missing;
}

struct reserve_memory
reserve_rule_remember(const char *id, const struct lun_keys *keys)
{
    struct reserve_memory memory = {.generation = keys->generation};

    snprintf(memory.id, sizeof(memory.id), "%s", id);
    for (size_t i = 0; i < keys->n; i++)
        memory.keys += !key_among(keys->keys, i, keys->keys[i]);
    return memory;
}

/* Each present key took one REGISTER; the rest of PRGENERATION is older.  After
 * a power loss there is no rest.  An array that keeps counting shows at most
 * one step for each remembered key that was unregistered since.  A release
 * takes more: one step for each key, and a CLEAR. */
bool
reserve_rule_lost(const struct reserve_memory *memory, const char *id,
                  const struct lun_keys *keys)
{
    uint32_t before = keys->generation - (uint32_t)keys->n;

    if (!memory->id[0] || strcmp(memory->id, id) != 0)
        return false;
    return memory->keys == RESERVE_LOST || keys->generation <= keys->n ||
           before - memory->generation < memory->keys;
}

bool
reserve_rule_due(enum lun_reserve mode, bool lost, uint32_t missing)
{
    switch (mode) {
    case LUN_RESERVE_NOW:
        return true;
    case LUN_RESERVE_AUTO:
        return lost || missing == 0;
    case LUN_RESERVE_MANUAL:
        return lost;
    case LUN_RESERVE_NEVER:
        break;
    }
    return false;
}
