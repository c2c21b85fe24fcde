/* SPDX-License-Identifier: BSD-3-Clause */
/* Reservation commands and replies as bytes, against SPC-4 6.15 and 6.16. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>

#include "lun/disk/pr_wire.h"

static void
test_only_a_register_asks_for_persistence(void **state)
{
    const uint8_t want_cdb[] = {0x5F, 0, 5, 0, 0, 0, 0, 0, 24, 0};
    const uint8_t want_list[24] = {[6] = 1, [7] = 2, [15] = 3, [20] = 1};
    struct pr_wire_command c = {PR_REGISTER, 0x102, 3, true};
    uint8_t cdb[PR_WIRE_CDB_LEN], list[PR_WIRE_LIST_LEN];

    (void)state;
    pr_wire_out(cdb, list, c);
    assert_memory_equal(cdb, want_cdb, sizeof cdb);
    assert_memory_equal(list, want_list, sizeof list);
    c.action = PR_PREEMPT_ABORT;
    pr_wire_out(cdb, list, c);
    assert_int_equal(cdb[1], 5);
    assert_int_equal(list[20], 0);
}

static void
test_partial_list_of_keys_is_refused(void **state)
{
    const uint8_t unfilled[16] = {[7] = 8}; /* one key is announced */
    const uint8_t reply[24] = {[3] = 9, [7] = 16, [15] = 1, [16] = 0xDE};
    uint64_t keys[2];
    uint32_t generation = 0;

    (void)state;
    for (size_t len = 0; len < sizeof reply; len++)
        assert_int_equal(pr_wire_keys(reply, len, keys, 2, &generation),
                         -EPROTO);
    assert_int_equal(pr_wire_keys(reply, 16, keys, 1, &generation), -EOVERFLOW);
    assert_int_equal(pr_wire_keys(unfilled, 16, keys, 2, &generation), -EPROTO);
    assert_int_equal(pr_wire_keys(reply, 24, keys, 2, &generation), 2);
    assert_int_equal(generation, 9);
    assert_int_equal(keys[0], 1);
    assert_int_equal(keys[1], 0xDE00000000000000);
}

static void
test_partial_reservation_does_not_pass_for_none(void **state)
{
    uint8_t reply[24] = {[7] = 16, [15] = 4, [21] = 7};
    struct pr_wire_reservation r;

    (void)state;
    assert_int_equal(pr_wire_reservation(reply, 20, &r), -EPROTO);
    assert_int_equal(pr_wire_reservation(reply, 24, &r), 0);
    assert_true(r.type == 7 && r.usable && r.holder == 4);
    reply[21] = 1;
    assert_int_equal(pr_wire_reservation(reply, 24, &r), 0);
    assert_false(r.usable);
    reply[7] = 0;
    assert_int_equal(pr_wire_reservation(reply, 8, &r), 0);
    assert_int_equal(r.type, 0);
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_only_a_register_asks_for_persistence),
        cmocka_unit_test(test_partial_list_of_keys_is_refused),
        cmocka_unit_test(test_partial_reservation_does_not_pass_for_none),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
