/* SPDX-License-Identifier: BSD-3-Clause */
/* STATEDIR/LUN@.ledger: which key a host on a kernel device has written with, and
 * on which paths.  Its format has version 1.
 *
 * Earlier releases raise the epoch and ignore this file.  Their key therefore reads
 * as one that was used on unknown paths, as it does with a missing or damaged file.
 *
 * Any thread of any process; the file is locked during each call. */
#ifndef DETOUR_LUN_KEYS_LEDGER_H
#define DETOUR_LUN_KEYS_LEDGER_H

#include "lun/keys/key.h"
#include "lun/lun.h"

/* Paths, each by ports_of_disk. */
struct ledger_paths {
    size_t n;
    uint64_t ports[LUN_PATH_MAX];
};

/* Each key is 0 if there is none. */
struct ledger {
    uint64_t drawn; /* the key of the last epoch */
    uint64_t used;  /* the last key that may have carried a write */
    uint64_t over;  /* no write of this or an earlier key can take effect */

    /* Only these paths can hold a write of the keys from first to last.
     * Without any, the paths are unknown. */
    uint64_t first, last;
    struct ledger_paths paths;
};

/* ledger_age - how many epochs ago key was drawn.  Epochs wrap round, so this is how
 * keys are compared. */
static inline uint32_t
ledger_age(const struct ledger *g, uint64_t key)
{
    return (uint32_t)((g->drawn - key) % KEY_TWIN_BIT);
}

/* ledger_is_over - have all writes of key ended for good? */
static inline bool
ledger_is_over(const struct ledger *g, uint64_t key)
{
    return g->over && key && ledger_age(g, key) >= ledger_age(g, g->over);
}

/* ledger_has_paths_of - do g->paths include all paths of key? */
static inline bool
ledger_has_paths_of(const struct ledger *g, uint64_t key)
{
    return g->paths.n > 0 && ledger_age(g, key) >= ledger_age(g, g->last) &&
           ledger_age(g, key) <= ledger_age(g, g->first);
}

/* All calls below give the resulting ledger in *g, and return 0 or -errno. */

/* ledger_read - works on a disk that cannot be written.  errors: of epoch_last */
int ledger_read(const struct lun_options *opt, struct ledger *g);

/* ledger_check - would the state directory take a new key now?
 *
 * errors:  -errno
 */
int ledger_check(const struct lun_options *opt);

/* ledger_draw - raise the epoch.  With all_over, no write so far can take effect. */
[[nodiscard]] int ledger_draw(const struct lun_options *opt, bool all_over,
                              struct ledger *g);

/* ledger_seal - the drawn key is registered on these paths, and may be used. */
[[nodiscard]] int ledger_seal(const struct lun_options *opt,
                              const struct ledger_paths *paths,
                              struct ledger *g);

/* ledger_adopt - the caller will write with the used key, which another process has
 * made.  If that key's paths are unknown, they are among these. */
int ledger_adopt(const struct lun_options *opt,
                 const struct ledger_paths *paths, struct ledger *g);

#endif
