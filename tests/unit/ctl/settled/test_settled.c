/* SPDX-License-Identifier: BSD-3-Clause */
/* What detourctl settled makes of a plugin's word. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <stdio.h>
#include <string.h>

#include "ctl/settled/settled.h"

#define AFTER_MS 2000

#define ANSWER(suspects, inflight, orphans, given_up)                          \
    "{'route': {'suspects': [" suspects "]}, 'queue': {"                       \
    "'oldest_inflight_ms': " inflight ", 'orphans': " orphans                  \
    ", 'given_up': " given_up "}}"

#define WAITS(held)                                                            \
    "{'route': {'suspects': []}, 'queue': {"                                   \
    "'oldest_inflight_ms': 0, 'oldest_ms': " held                              \
    ", 'orphans': 0, 'given_up': false}}"

static char why[200];

static bool
asked(const char *text, bool device)
{
    json_t *answer;
    char json[500];
    bool is;

    snprintf(json, sizeof json, "%s", text);
    for (char *p = json; *p; p++)
        if (*p == '\'')
            *p = '"';
    answer = json_loads(json, 0, NULL);
    assert_non_null(answer);
    strcpy(why, "");
    is = settled(answer, AFTER_MS, device, why, sizeof why);
    json_decref(answer);
    return is;
}

static bool
says(const char *text)
{
    return asked(text, false);
}

static void
test_nothing_old_is_settled(void **state)
{
    (void)state;
    assert_true(says(ANSWER("", "0", "0", "false")));
    assert_true(says(ANSWER("", "2000", "0", "false")));
    assert_string_equal(why, "");
}

static void
test_an_older_request_is_waited_for(void **state)
{
    (void)state;
    assert_false(says(ANSWER("", "2001", "0", "false")));
    assert_string_equal(why, "a request has been in flight for 2.0 s");
}

static void
test_suspects_are_named(void **state)
{
    (void)state;
    assert_false(says(ANSWER("'h1', 'h3'", "0", "0", "false")));
    assert_string_equal(why, "stale writes may still arrive through h1, h3");
}

static void
test_what_was_given_up_may_come(void **state)
{
    (void)state;
    assert_false(says(ANSWER("", "0", "1", "false")));
    assert_false(says(ANSWER("", "0", "0", "true")));
    assert_string_equal(why, "abandoned writes may still reach the LUN");
}

/* Whoever wrote to it is gone; the kernel is not. */
static void
test_what_waits_for_a_device_comes(void **state)
{
    (void)state;
    assert_true(says(WAITS("60000")));
    assert_false(asked(WAITS("60000"), true));
    assert_non_null(strstr(why, "has waited for 60.0 s"));
    assert_true(asked(WAITS("2000"), true));
    assert_false(asked(ANSWER("", "0", "0", "false"), true));
}

static void
test_no_word_is_no_yes(void **state)
{
    (void)state;
    assert_false(says("{}"));
    assert_false(says("{'route': 1, 'queue': []}"));
    /* a release that does not know given_up */
    assert_false(says("{'route': {'suspects': []}, 'queue': {"
                      "'oldest_inflight_ms': 0, 'orphans': 0}}"));
    assert_non_null(strstr(why, "does not report"));
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_nothing_old_is_settled),
        cmocka_unit_test(test_an_older_request_is_waited_for),
        cmocka_unit_test(test_suspects_are_named),
        cmocka_unit_test(test_what_was_given_up_may_come),
        cmocka_unit_test(test_what_waits_for_a_device_comes),
        cmocka_unit_test(test_no_word_is_no_yes),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
