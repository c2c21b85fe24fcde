/* SPDX-License-Identifier: BSD-3-Clause */
/* Lists of names, and keys of messages that have one cause. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <stdio.h>
#include <string.h>

#include "health/judge/names.h"

static void
expect_list(const char *words, const char *expected)
{
    char copy[2000], text[NAMES_TEXT_MAX], *rest = copy;
    json_t *names = json_array();

    snprintf(copy, sizeof copy, "%s", words);
    for (char *word; (word = strsep(&rest, " "));)
        assert_int_equal(names_add(names, word), 0);
    assert_string_equal(names_print(names, text), expected);
    json_decref(names);
}

static void
test_names_are_in_natural_order_and_unique(void **state)
{
    (void)state;
    expect_list("b", "b");
    expect_list("lun10 lun2 lun10 db", "db, lun2 and lun10");
}

static void
test_names_without_a_gap_become_a_range(void **state)
{
    (void)state;
    expect_list("lun11 lun9 lun10 lun8", "lun8 to lun11");
    expect_list("h1 h2", "h1 and h2");
    expect_list("h1 h2 h3 h5 k6 k7", "h1 to h3, h5, k6 and k7");
    expect_list("v1-a v2-a v3-a v4-b", "v1-a to v3-a and v4-b");
}

static void
test_names_of_a_long_list_are_counted(void **state)
{
    char words[1000];

    (void)state;
    expect_list("a b c d e f g h", "a, b, c, d, e, f and 2 more");
    snprintf(words, sizeof words, "a b%0900d", 0);
    expect_list(words, "a and 1 more");
}

static void
test_names_key_drops_the_name_and_durations_only(void **state)
{
    char key[100];

    (void)state;
    names_key("/dev/lun1, not lun10, h2 at 10.0.0.2 for 3.5 s: 4 sessions",
              "lun1", key, sizeof key);
    assert_string_equal(key,
                        "/dev/*, not lun10, h2 at 10.0.0.2 for  s: 4 sessions");
    names_key("a a a a a a", "a", key, 4);
    assert_string_equal(key, "* *");
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_names_are_in_natural_order_and_unique),
        cmocka_unit_test(test_names_without_a_gap_become_a_range),
        cmocka_unit_test(test_names_of_a_long_list_are_counted),
        cmocka_unit_test(test_names_key_drops_the_name_and_durations_only),
    };

    cmocka_set_message_output(CM_OUTPUT_TAP);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
