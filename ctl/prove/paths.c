/* SPDX-License-Identifier: BSD-3-Clause */
/* Rules about paths: do all lead to the same LUN, and how well? */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "ctl/prove/trial.h"
#include "lun/disk/identity.h"

#define IDENTIFICATION 0x83 /* VPD pages */
#define READS          15   /* over each path, for its latency */
/* A path is told as slow when it takes so many times as long as the best. */
#define SLOW_TIMES 5
#define SLOW_US    2000

static const struct advice other_lun = {
    "uses only the paths to the LUN that it found first",
    "map the same volume to each port"};

void
rule_paths(struct trial *t)
{
    size_t standby = 0;

    for (size_t i = 0; i < t->array.paths; i++) {
        if (way_open(t, &t->paths[i]) < 0) {
            trial_untested(t, t->names[i], t->paths[i].why);
            return;
        }
        standby += t->paths[i].standby;
    }
    if (standby > 0)
        trial_say(
            t, PROVE_NOTE, none,
            "%zu of %zu paths in ALUA standby: only identity and keys are "
            "tested there",
            standby, t->array.paths);
    else if (t->array.paths == 1 && !t->nvme)
        trial_say(t, PROVE_NOTE,
                  (struct advice){NULL, "specify a port of each controller"},
                  "there is only one path, so no other path is tested");
    else if (t->array.paths == 1)
        trial_say(
            t, PROVE_NOTE, none,
            "the kernel chooses the path, so paths are not tested separately");
    else
        trial_say(t, PROVE_PASS, none, "%zu paths respond", t->array.paths);
}

int
trial_identify(struct trial *t, struct way *w, char id[LUN_ID_MAX])
{
    uint8_t page[252];
    int n = scsi_inquire(t, w, IDENTIFICATION, page, sizeof(page));

    return n < 0 ? n : identity_from_vpd83(page, (size_t)n, id);
}

void
rule_identity(struct trial *t)
{
    static const struct advice nameless = {
        "does not use the LUN, because hosts cannot verify that they share it",
        "must report a Device Identification (VPD page 83h) of type NAA"};
    char id[LUN_ID_MAX];

    for (size_t i = 0; i < t->array.paths; i++) {
        int err = trial_identify(t, &t->paths[i], id);

        if (err && !trial_is_wrong(err)) {
            trial_error(t, t->names[i], err);
            return;
        }
        if (err) {
            trial_say(t, PROVE_FAIL, nameless, "%s: no identity: %s",
                      t->names[i], strerror(-err));
            return;
        }
        if (strcmp(id, t->array.id) != 0) {
            trial_say(t, PROVE_FAIL, other_lun,
                      "%s reports %s, but another path reports %s", t->names[i],
                      id, t->array.id);
            return;
        }
    }
    trial_say(t, PROVE_PASS, none, "%s on every path", t->array.id);
}

void
rule_size(struct trial *t)
{
    for (size_t i = 0; i < t->array.paths; i++) {
        uint64_t size = 0;
        uint32_t block;
        int err;

        if (!way_is_active(&t->paths[i]))
            continue;
        err = scsi_capacity(t, &t->paths[i], &size, &block);
        if (err) {
            trial_error(t, "READ CAPACITY (16)", err);
            return;
        }
        if (size != t->array.size || block != t->block) {
            trial_say(t, PROVE_FAIL, other_lun,
                      "%s reports %" PRIu64
                      " bytes, but another path reports %" PRIu64,
                      t->names[i], size, t->array.size);
            return;
        }
    }
    trial_say(t, PROVE_PASS, none, "the same on every path");
}

/* Whatever identity and size say. */
void
rule_same_data(struct trial *t)
{
    static const struct advice apart = {
        "has no workaround: hosts would read stale data",
        "map the same volume to each port; the controllers' caches must be "
        "coherent"};

    for (size_t i = 0; i < t->array.paths; i++) {
        size_t next = way_next_active(t, i);
        uint8_t byte = (uint8_t)(0x40 + i);
        int seen;

        if (!way_is_active(&t->paths[i]))
            continue;
        seen = scsi_mark(t, &t->paths[i], byte);
        if (!seen)
            seen = scsi_sees(t, &t->paths[next], TRIAL_MARK_AT, byte);
        if (seen < 0) {
            trial_error(t, "WRITE, and READ over another path", seen);
            return;
        }
        if (!seen) {
            trial_say(t, PROVE_FAIL, apart,
                      "data written through %s is not read back through %s",
                      t->names[i], t->names[next]);
            return;
        }
    }
    trial_say(t, PROVE_PASS, none,
              "data written through each path is read back through the next");
}

void
rule_flush(struct trial *t)
{
    static const struct advice lost = {
        "returns the error, so a VM's file system becomes read-only",
        "must complete SYNCHRONIZE CACHE, even without a write cache"};
    int err = scsi_flush(t, &t->paths[t->a.path]);

    if (trial_is_wrong(err))
        trial_say(t, PROVE_FAIL, lost, "SYNCHRONIZE CACHE: %s", strerror(-err));
    else if (err)
        trial_error(t, "SYNCHRONIZE CACHE", err);
    else
        trial_say(t, PROVE_PASS, none, "SYNCHRONIZE CACHE succeeds");
}

void
rule_fua(struct trial *t)
{
    static const struct advice flushes = {
        "sends SYNCHRONIZE CACHE after each FUA write", NULL};
    struct way *w = &t->paths[t->a.path];
    int err;

    if (!scsi_knows_fua(t, w))
        trial_say(t, PROVE_NOTE, flushes,
                  "the array does not support FUA (DPOFUA is 0)");
    else if ((err = scsi_data(t, w, SCSI_WRITE | SCSI_FUA, TRIAL_MARK_AT,
                              t->block)))
        trial_error(t, "a write with FUA, which the array advertises", err);
    else
        trial_say(t, PROVE_PASS, none, "writes with FUA succeed");
}

/* ---- latency ------------------------------------------------------------- */

static int
by_size(const void *a, const void *b)
{
    const uint64_t *x = a;
    const uint64_t *y = b;

    return *x < *y ? -1 : *x > *y;
}

uint64_t
trial_median(uint64_t *values, size_t n)
{
    qsort(values, n, sizeof *values, by_size);
    return values[n / 2];
}

static int
measure(struct trial *t, struct way *w, uint64_t *median_us)
{
    uint64_t us[READS];

    for (size_t i = 0; i < READS; i++) {
        uint64_t began_us = clock_us();
        int err = scsi_data(t, w, 0, i * TRIAL_CHUNK, 4096);

        if (err)
            return err;
        us[i] = clock_us() - began_us;
    }
    *median_us = trial_median(us, READS);
    return 0;
}

void
rule_latency(struct trial *t)
{
    static const struct advice slow = {
        "prefers ALUA-optimized ports, and otherwise uses all ports equally",
        "check that this port belongs to the controller that owns the LUN, and "
        "that ALUA is enabled"};
    uint64_t best_us = UINT64_MAX;
    uint64_t worst_us = 0;
    size_t worst = 0;

    for (size_t i = 0; i < t->array.paths; i++) {
        uint64_t us = 0;
        int err;

        if (!way_is_active(&t->paths[i]))
            continue;
        err = measure(t, &t->paths[i], &us);
        if (err) {
            trial_error(t, "READ", err);
            return;
        }
        if (us < best_us)
            best_us = us;
        if (us > worst_us) {
            worst_us = us;
            worst = i;
        }
    }
    if (worst_us > best_us * SLOW_TIMES && worst_us > SLOW_US)
        trial_say(t, PROVE_NOTE, slow,
                  "a read takes %.2f ms over %s, %.2f ms over the best path",
                  (double)worst_us / 1000, t->names[worst],
                  (double)best_us / 1000);
    else
        trial_say(t, PROVE_PASS, none, "a read takes %.2f to %.2f ms",
                  (double)best_us / 1000, (double)worst_us / 1000);
}
