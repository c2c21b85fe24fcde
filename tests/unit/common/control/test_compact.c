/* SPDX-License-Identifier: BSD-3-Clause */
/* compact_json beside jansson's own text. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "common/control/compact.h"

static void
assert_as_jansson(const json_t *value)
{
    char *ours = compact_json(value);
    char *expected = json_dumps(value, COMPACT_FLAGS);

    assert_non_null(ours);
    assert_string_equal(ours, expected);
    free(ours);
    free(expected);
}

static void
test_compact_writes_every_type_as_jansson_does(void **state)
{
    json_auto_t *value =
        json_loads("{\"z\": [[], {}, [1, [0]], true, false, null], \"\": \"\","
                   " \"a\": {\"n\": [-9223372036854775808, 0.0, 1e30, "
                   "0.1234567890123456]},"
                   " \"\\u00e4\": [\"\\ud83d\\ude00\", \"a\\u0000b\"]}",
                   JSON_ALLOW_NUL, NULL);

    (void)state;
    assert_as_jansson(value);
}

static void
test_compact_escapes_keys_and_strings_as_jansson_does(void **state)
{
    (void)state;
    for (int c = 1; c < 128; c++) {
        const char text[] = {'a', (char)c, '\0'};
        json_auto_t *value = json_pack("{s:s}", text, text);

        assert_as_jansson(value);
    }
}

static void
test_compact_gives_no_text_for_invalid_input(void **state)
{
    json_auto_t *value =
        json_pack("{s:[o, i]}", "a", json_string_nocheck("\xff"), 1);

    (void)state;
    assert_non_null(value);
    assert_null(compact_json(value));
    assert_null(compact_json(NULL));
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_compact_writes_every_type_as_jansson_does),
        cmocka_unit_test(test_compact_escapes_keys_and_strings_as_jansson_does),
        cmocka_unit_test(test_compact_gives_no_text_for_invalid_input),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
