/* SPDX-License-Identifier: BSD-3-Clause */
/* Finds a path in use that lacks the host's key. */
#include "lun/block/block_keyless.h"

#include <errno.h>
#include <stdio.h>

#include "common/clock.h"
#include "common/log.h"
#include "lun/block/block_pr.h"
#include "lun/block/map_job.h"

#define RETRY_MS      1000
#define RETRY_MOST_MS 16000
#define FAIL_AGAIN_MS 30000

static bool
is_in_use(struct block *b, const char *name)
{
    const struct lun_path *p;

    SCOPED_LOCK(&b->lock);
    p = path_set_find(&b->paths, name);
    return p && p->state == LUN_PATH_GOOD && !p->spare;
}

bool
block_keyless_waits(struct block *b)
{
    const struct block_keyless *k = &b->keyless;

    return k->path[0] && clock_ms() < k->retry_ms && is_in_use(b, k->path);
}

/* Never the path that has just read the keys. */
static bool
fail_path(struct block *b, const char *name)
{
    struct map_job j = {.device = block_device(b), .path = sysfs_dev(name)};
    dev_t map = sysfs_multipath_of(name);
    bool failed = false;

    if (j.device && map && LOCKED(&b->lock, strcmp(name, b->answered) != 0)) {
        j.to = disk_at(j.device, map);
        failed = map_job_run(b->identity_jobs, &j, DISK_FAIL_PATH,
                             MAP_JOB_PATIENT_MS) == 0;
    }
    device_put(j.device);
    return failed;
}

/* Each question raises PRGENERATION, so the reading is consulted first.
 *
 * multipathd can reinstate a fenced path whose port is still starting.  That port
 * refuses even the question.  Its path is failed again, unless that has just
 * been done in vain.
 *
 * returns: one of good's names, or NULL */
static const char *
find_keyless(struct block *b, const struct block_slaves *good, uint64_t key,
             const struct lun_keys *keys, uint64_t deadline_ms)
{
    bool may_fail = b->path_fence.on && clock_ms() >= b->keyless.fail_again_ms;
    size_t listed = 0;

    for (size_t i = 0; i < keys->n; i++)
        listed += keys->keys[i] == key || keys->keys[i] == witness_receipt(key);
    for (size_t i = 0; i < good->n && listed < good->n; i++) {
        const char *name = good->names[i];
        int err = is_in_use(b, name)
                      ? block_pr_replace(b, name, key, key, deadline_ms)
                      : 0;

        if (err == -EIO && may_fail && fail_path(b, name)) {
            log_warning("lun %s: failing path %s: its port does not accept a "
                        "key yet",
                        b->name, name);
            b->keyless.fail_again_ms = clock_ms() + FAIL_AGAIN_MS;
            listed++;
        } else if (err == -EBADE || err == -EIO) {
            return name;
        }
    }
    return NULL;
}

int
block_keyless_check(struct block *b, uint64_t key, const struct lun_keys *keys,
                    uint64_t deadline_ms)
{
    struct block_keyless *k = &b->keyless;
    struct device *d = k->conflict ? block_device(b) : NULL;
    struct block_slaves good = {0};
    const char *name;

    if (d)
        block_good_disks(b, d, &good);
    device_put(d);
    name = find_keyless(b, &good, key, keys, deadline_ms);
    /* It may have returned only after the REGISTER. */
    if (name && !k->key) {
        k->key = key;
        return 1;
    }
    LOCKED(&b->lock, snprintf(k->path, sizeof k->path, "%s", name ? name : ""));
    if (!name) {
        k->conflict = false;
        k->tries = 0;
        k->key = 0;
        return 0;
    }
    if (k->tries == 0)
        log_error("lun %s: the array refuses to register path %s, so the local "
                  "paths cannot be used: check the array's limit on "
                  "registrations, or run: multipathd del path %s",
                  b->name, name, name);
    k->key = key;
    k->retry_ms =
        clock_ms() + clock_patience_ms(RETRY_MS, k->tries++, RETRY_MOST_MS);
    return -ENOKEY;
}
