/* SPDX-License-Identifier: BSD-3-Clause */
/* Chance and memory. */
#include "tests/sim/base.h"

static uint64_t state, salt;

/* SplitMix64 */
static uint64_t
next(uint64_t *sequence)
{
    uint64_t z = *sequence += 0x9E3779B97F4A7C15;

    z = (z ^ z >> 30) * 0xBF58476D1CE4E5B9;
    z = (z ^ z >> 27) * 0x94D049BB133111EB;
    return z ^ z >> 31;
}

void
dice_seed(uint64_t seed)
{
    state = seed;
    state = salt = next(&state);
}

unsigned
dice(uint64_t n)
{
    return (unsigned)((next(&state) >> 32) * n >> 32);
}

unsigned
dice_by(uint64_t *lot, uint64_t n)
{
    uint64_t salted = next(lot) ^ salt;

    return (unsigned)((next(&salted) >> 32) * n >> 32);
}

void *
resize(void *memory, size_t size)
{
    void *resized = realloc(memory, MAX(size, 1));

    if (!resized)
        abort();
    return resized;
}

void *
zalloc(size_t size)
{
    return memset(resize(NULL, size), 0, size);
}
