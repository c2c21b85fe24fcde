/* SPDX-License-Identifier: BSD-3-Clause */
/* Which hosts have nothing under way any more that could change the LUN: those
 * that this process has cut off itself, as long as no key has come or gone
 * since. To fence one of them again costs nothing. */
#ifndef DETOUR_LUN_CUT_OFF_H
#define DETOUR_LUN_CUT_OFF_H

#include <stdbool.h>
#include <stdint.h>
#include <string.h>

#include "lun/keys/key.h"

struct cut_off {
    uint64_t hosts[(KEY_HOST_MAX + 64) / 64]; /* a bit for each */
    uint64_t nexus;      /* that did it, and may have reached another LUN */
    uint32_t generation; /* PRGENERATION, which every REGISTER and PREEMPT of
                            anybody moves: SPC-4 6.15.2 */
};

/* cut_off_stands - has nexus cut host off before generation came, and is that
 * the present one? */
static inline bool
cut_off_stands(const struct cut_off *c, unsigned host, uint64_t nexus,
               uint32_t generation)
{
    return c->nexus == nexus && c->generation == generation &&
           (c->hosts[host / 64] >> host % 64 & 1) != 0;
}

/* cut_off_note - at generation host had no key, and what it had under way when
 * that was read has ended since, or before. */
static inline void
cut_off_note(struct cut_off *c, unsigned host, uint64_t nexus,
             uint32_t generation)
{
    if (c->nexus != nexus || c->generation != generation)
        memset(c->hosts, 0, sizeof c->hosts);
    c->nexus = nexus;
    c->generation = generation;
    c->hosts[host / 64] |= (uint64_t)1 << host % 64;
}

#endif
