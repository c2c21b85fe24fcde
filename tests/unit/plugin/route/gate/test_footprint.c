/* SPDX-License-Identifier: BSD-3-Clause */
/* The footprint of random writes, beside a comparison of each with each. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <cmocka.h>

#include "plugin/route/gate/footprint.h"

#define WRITES 20000
#define SECTOR UINT64_C(512)

/* Sizes are in sectors.  returns: how many writes were found to be alone */
static unsigned
play(unsigned in_flight, unsigned disk, unsigned longest)
{
    static const struct footprint empty;
    static struct footprint f;
    static uint64_t offsets[WRITES], counts[WRITES];
    unsigned seed = 1, oldest = 0, alone = 0;

    for (unsigned i = 0; i < WRITES; i++) {
        offsets[i] = (unsigned)rand_r(&seed) % disk * SECTOR;
        counts[i] = (1 + (unsigned)rand_r(&seed) % longest) * SECTOR;
        for (; oldest + in_flight < i; oldest++)
            footprint_remove(&f, offsets[oldest], counts[oldest]);
        if (!footprint_add(&f, offsets[i], counts[i]))
            continue;
        alone++;
        for (unsigned k = oldest; k < i; k++)
            assert_true(offsets[k] + counts[k] <= offsets[i] ||
                        offsets[i] + counts[i] <= offsets[k]);
    }
    for (; oldest < WRITES; oldest++)
        footprint_remove(&f, offsets[oldest], counts[oldest]);
    assert_memory_equal(&f, &empty, sizeof f);
    return alone;
}

static void
test_footprint_misses_no_overlap(void **state)
{
    (void)state;
    assert_true(play(8, 1024, 20) > 0);
    assert_true(play(4, 8192, 600) > 0); /* some are too large to count */
}

static void
test_footprint_spares_most_writes_the_comparison(void **state)
{
    (void)state;
    assert_true(play(128, 1U << 30, 8) > WRITES * 95 / 100);
    assert_true(play(1024, 1U << 30, 8) > WRITES * 85 / 100);
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_footprint_misses_no_overlap),
        cmocka_unit_test(test_footprint_spares_most_writes_the_comparison),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
