/* SPDX-License-Identifier: BSD-3-Clause */
/* Reservation keys: who registered, and which time it was. */
#ifndef DETOUR_LUN_KEY_H
#define DETOUR_LUN_KEY_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* 64 bits, from the top: 16 magic, 12 cluster, 12 host, 24 epoch. */
#define KEY_MAGIC     0xDE70u
#define KEY_EPOCH_MAX 0xFFFFFFu
#define KEY_HOST_MAX  4095
/* New epochs stay below this bit.  Those of earlier releases can pass it. */
#define KEY_TWIN_BIT 0x400000u

/* No release's epochs have come near this bit. */
constexpr uint64_t KEY_STOP_BIT = 0x800000;
constexpr uint64_t KEY_SESSION_BITS = KEY_STOP_BIT | KEY_TWIN_BIT;

struct key {
    unsigned cluster; /* 0 to 4095 */
    unsigned host;    /* 1 to 4095 */
    uint32_t epoch;   /* 1 to KEY_EPOCH_MAX */
};

/* key_pack - the key as the LUN stores it (host byte order). */
uint64_t key_pack(struct key k);

/* key_unpack - false when raw is no key of detour's; k is unchanged then. */
bool key_unpack(uint64_t raw, struct key *k);

/* key_newest - that of a host among n keys with the highest epoch; 0: it has
 * none. */
uint64_t key_newest(const uint64_t *keys, size_t n, unsigned cluster,
                    unsigned host);

/* key_find - the index of key among n keys; n: it is not there. */
size_t key_find(const uint64_t *keys, size_t n, uint64_t key);

static inline bool
key_among(const uint64_t *keys, size_t n, uint64_t key)
{
    return key != 0 && key_find(keys, n, key) < n;
}

/* key_twin - the temporary key that a host has while it aborts its own writes.
 * Each of the two is the other's twin. */
static inline uint64_t
key_twin(uint64_t key)
{
    return key ^ KEY_TWIN_BIT;
}

/* key_of_session - the form in which iscsi:// registers key.  It is temporary too. */
static inline uint64_t
key_of_session(uint64_t key)
{
    return key | KEY_SESSION_BITS;
}

static inline bool
key_is_of_session(uint64_t key)
{
    return (key & KEY_SESSION_BITS) == KEY_SESSION_BITS;
}

/* key_is_ordinary - may its abort be a complete fence?  See lun/fence/fence.h. */
static inline bool
key_is_ordinary(uint64_t key)
{
    return (key & KEY_TWIN_BIT) == 0;
}

/* key_standing - key if it is among n keys, else its twin if that is; else 0. */
static inline uint64_t
key_standing(const uint64_t *keys, size_t n, uint64_t key)
{
    if (key == 0 || key_among(keys, n, key))
        return key;
    return key_among(keys, n, key_twin(key)) ? key_twin(key) : 0;
}

/* key_stopped - the mark of a clean stop, which replaces one of so many registrations
 * of key.  All writes of the host are over, and it takes a new key before the next.
 *
 * Both forms are ordinary keys.  That for several registrations is a mark only
 * beside key. */
static inline uint64_t
key_stopped(uint64_t key, size_t registrations)
{
    return registrations > 1 ? key ^ 0x200000 : key | KEY_STOP_BIT;
}

/* key_may_write - has the host a key among these n that is no mark, and has none? */
bool key_may_write(const uint64_t *keys, size_t n, unsigned cluster,
                   unsigned host);

/* key_next_epoch - the one after epoch; 0 gives 1.  It wraps round to 1 before
 * KEY_TWIN_BIT. */
uint32_t key_next_epoch(uint32_t epoch);

#endif
