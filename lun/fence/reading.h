/* SPDX-License-Identifier: BSD-3-Clause */
/* What one or two readings of the keys show.  Pure functions. */
#ifndef DETOUR_LUN_KEYS_READING_H
#define DETOUR_LUN_KEYS_READING_H

#include "lun/keys/key.h"
#include "lun/lun.h"

/* In place of a host number, for the keys of other clusters and programs. */
#define READING_FOREIGN (KEY_HOST_MAX + 1)

/* reading_host_of - its number, or READING_FOREIGN. */
unsigned reading_host_of(unsigned cluster, uint64_t key);

/* reading_repeats - is k->keys[i] listed before?  A key is listed once for each path. */
bool reading_repeats(const struct lun_keys *k, size_t i);

/* reading_count - the registrations of host. */
size_t reading_count(unsigned cluster, unsigned host, const struct lun_keys *k);

/* reading_lost_a_key - did host have a key that now lacks? */
bool reading_lost_a_key(unsigned cluster, unsigned host,
                        const struct lun_keys *before,
                        const struct lun_keys *now);

/* reading_compare - the registrations that only one of two readings has. */
void reading_compare(const struct lun_keys *before, const struct lun_keys *now,
                     struct lun_keys *gone, struct lun_keys *added);

/* reading_has_gap - could a key have come and gone between two readings?  That takes two more
 * commands than the visible changes.  If PRGENERATION has counted too few, the
 * array has lost keys or restarted its count, and anything may have happened.
 *
 * source:  SPC-4 6.15.2: each REGISTER and PREEMPT increments PRGENERATION, as
 *          in tgt's spc.c; LIO's target_core_pr.c skips an unregistration */
bool reading_has_gap(unsigned cluster, const struct lun_keys *before,
                     const struct lun_keys *now);

/* reading_shows_replacement - has PRGENERATION counted only a REGISTER for each key that the host has lost?  An
 * abort of the new key then covers the same sessions. */
bool reading_shows_replacement(unsigned cluster, unsigned host,
                               const struct lun_keys *before,
                               const struct lun_keys *now);

#endif
