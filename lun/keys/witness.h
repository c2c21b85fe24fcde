/* SPDX-License-Identifier: BSD-3-Clause */
/* Detects that the array has lost its keys, also while this host was away.
 *
 * An array that loses its keys may keep the commands that came with them.  No
 * PREEMPT AND ABORT reaches those, and a key that their host has registered
 * since hides them from a fence.  Only a LUN RESET ends them.
 *
 * A witness is a key that was on the LUN at a time when no such reset was due.
 * A key is never registered again once it is gone.  So if a witness is still
 * on the LUN, the array has not lost its keys since.  An outdated set of
 * witnesses is safe, and costs at most one reset.  A key and its twin (key.h)
 * count as one, because each only ever replaces a key that is still there.
 *
 * A key that has replaced a witness on its path is one too, so hosts that all
 * take new keys see no loss.  A proxy tells its peers whether its key is a
 * witness, so one reset serves the cluster, and a host that was away needs none.
 *
 * Hosts of older releases announce their reset by a receipt: a second key that
 * differs from their own in the top bit of the epoch.  While both are on the
 * LUN, that key is a witness for every host.
 *
 * tests/model/lost_keys.pml is the model.
 */
#ifndef DETOUR_LUN_WITNESS_H
#define DETOUR_LUN_WITNESS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Any subset of the keys will do. */
#define WITNESSES_MAX 128

struct witnesses {
    size_t n; /* 0: this host has never seen a key on the LUN */
    uint64_t keys[WITNESSES_MAX];
};

static inline uint64_t
witness_receipt(uint64_t key)
{
    return key ^ 0x800000;
}

/* witnesses_among - is a witness among these n keys? */
bool witnesses_among(const struct witnesses *w, const uint64_t *keys, size_t n);

/* witnesses_gone - are there witnesses, and these n keys hold neither one of
 * them nor a key with its receipt? */
bool witnesses_gone(const struct witnesses *w, const uint64_t *keys, size_t n);

/* witnesses_follow - these n keys were read from the LUN.  Those of detour
 * become the witnesses, unless the present ones are gone. */
void witnesses_follow(struct witnesses *w, const uint64_t *keys, size_t n);

/* witnesses_add - a LUN RESET has completed that was sent after key was
 * registered, while the LUN was reserved. */
void witnesses_add(struct witnesses *w, uint64_t key);

/* witnesses_outdated - is it time to replace saved by now?  A crash of this
 * host costs its own keys, so saved should keep most of the other hosts'. */
bool witnesses_outdated(const struct witnesses *saved,
                        const struct witnesses *now, unsigned host);

/* witnesses_load - read STATEDIR/LUN@.witnesses, which all processes of the
 * host share.
 *
 * returns: no witnesses if the file is missing; one that is on no LUN if the
 *          file cannot be read
 */
struct witnesses witnesses_load(const char *statedir, const char *lun);

/* witnesses_save - replace that file atomically; errors: -errno. */
int witnesses_save(const char *statedir, const char *lun,
                   const struct witnesses *w);

/* witnesses_shared, witnesses_share - the same for RUNDIR/LUN@.new-witnesses, which
 * only ever adds to what a running process knows. */
struct witnesses witnesses_shared(const char *rundir, const char *lun);
void witnesses_share(const char *rundir, const char *lun,
                     const struct witnesses *w);

#endif
