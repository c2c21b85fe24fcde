/* SPDX-License-Identifier: BSD-3-Clause */
/* When small commands get a connection of their own. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "plugin/route/peers/lanes.h"

#define NOW   100000
#define LATER (NOW + 5000)
#define LARGE true
#define SMALL false

/* A bit for each of three connections that such commands use. */
static unsigned
used(struct lanes *l, bool large, uint64_t now_ms)
{
    unsigned bits = 0;

    for (unsigned turn = 0; turn < 6; turn++)
        bits |= 1U << lanes_choose(l, large, turn, 3, now_ms);
    return bits;
}

static void
test_without_a_backlog_all_connections_are_used(void **state)
{
    struct lanes l = {0};

    (void)state;
    lanes_note_queue(&l, 0, NOW);
    lanes_note_queue(&l, NOW - 5, NOW);
    lanes_note_queue(&l, NOW + 1, NOW);
    assert_int_equal(used(&l, SMALL, NOW), 7);
    assert_int_equal(used(&l, LARGE, NOW), 7);
}

static void
test_small_commands_pass_a_backlog_while_both_last(void **state)
{
    struct lanes l = {0};

    (void)state;
    lanes_note_queue(&l, NOW - 50, NOW);
    assert_int_equal(used(&l, LARGE, NOW), 7);
    assert_int_equal(used(&l, SMALL, NOW), 1);
    assert_int_equal(used(&l, LARGE, NOW), 6);
    assert_int_equal(lanes_choose(&l, LARGE, 1, 1, NOW), 0);
    lanes_note_queue(&l, LATER - 50, LATER);
    assert_int_equal(used(&l, LARGE, LATER), 7);
    assert_int_equal(used(&l, SMALL, LATER + 5000), 7);
}

static void
test_only_data_makes_a_command_large(void **state)
{
    struct lun_command c = {.op = LUN_TRIM, .count = 1 << 20};

    (void)state;
    assert_false(lanes_is_large(&c));
    c.op = LUN_READ;
    assert_true(lanes_is_large(&c));
    c.count = 4096;
    assert_false(lanes_is_large(&c));
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_without_a_backlog_all_connections_are_used),
        cmocka_unit_test(test_small_commands_pass_a_backlog_while_both_last),
        cmocka_unit_test(test_only_data_makes_a_command_large),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
