/* SPDX-License-Identifier: BSD-3-Clause */
/* Packs and unpacks reservation keys. */
#include "lun/keys/key.h"

#define MAGIC_SHIFT   48
#define CLUSTER_SHIFT 36
#define HOST_SHIFT    24
#define NUMBER_MASK   0xFFFu

uint64_t
key_pack(struct key k)
{
    return (uint64_t)KEY_MAGIC << MAGIC_SHIFT |
           (uint64_t)(k.cluster & NUMBER_MASK) << CLUSTER_SHIFT |
           (uint64_t)(k.host & NUMBER_MASK) << HOST_SHIFT |
           (k.epoch & KEY_EPOCH_MAX);
}

bool
key_unpack(uint64_t raw, struct key *k)
{
    struct key got = {
        .cluster = (unsigned)(raw >> CLUSTER_SHIFT) & NUMBER_MASK,
        .host = (unsigned)(raw >> HOST_SHIFT) & NUMBER_MASK,
        .epoch = (uint32_t)raw & KEY_EPOCH_MAX,
    };

    if (raw >> MAGIC_SHIFT != KEY_MAGIC || got.host == 0 || got.epoch == 0)
        return false;
    *k = got;
    return true;
}

uint64_t
key_newest(const uint64_t *keys, size_t n, unsigned cluster, unsigned host)
{
    uint64_t newest = 0;
    struct key k;

    for (size_t i = 0; i < n; i++)
        if (keys[i] > newest && key_unpack(keys[i], &k) &&
            k.cluster == cluster && k.host == host)
            newest = keys[i];
    return newest;
}

/* The mark of a single registration covers no other key.  Beside its own key, it is
 * the receipt for a reset that 0.3.0 has stored on the LUN. */
static bool
is_retired(const uint64_t *keys, size_t n, uint64_t key)
{
    return key_is_ordinary(key) && (key == key_stopped(key, 1) ||
                                    key_among(keys, n, key_stopped(key, 2)));
}

bool
key_may_write(const uint64_t *keys, size_t n, unsigned cluster, unsigned host)
{
    for (size_t i = 0; i < n; i++)
        if (key_newest(&keys[i], 1, cluster, host) &&
            !is_retired(keys, n, keys[i]))
            return true;
    return false;
}

size_t
key_find(const uint64_t *keys, size_t n, uint64_t key)
{
    size_t i = 0;

    while (i < n && keys[i] != key)
        i++;
    return i;
}

uint32_t
key_next_epoch(uint32_t epoch)
{
    return (epoch + 1) % KEY_TWIN_BIT ?: 1;
}
