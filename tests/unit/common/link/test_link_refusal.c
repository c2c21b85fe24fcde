/* SPDX-License-Identifier: BSD-3-Clause */
/* A peer's reason for refusing, from the error texts of several libnbds. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "common/link/export.h"
#include "common/link/link_refusal.h"

static const char *
reason(const char *text, int error)
{
    static char found[256];
    char full[5000];

    snprintf(full, sizeof full, "nbd_aio_notify_read: %s%s%s", text,
             error ? ": " : "", error ? strerror(error) : "");
    link_refusal(found, sizeof found, full, error);
    return found;
}

static void
test_reason_follows_a_long_export_name(void **state)
{
    char text[4000];

    (void)state;
    snprintf(text, sizeof text,
             "the server has no export named 'l?fence=1:a&pad=%03000d': "
             "l: not serving: no path's up",
             0);
    assert_string_equal(reason(text, ENOENT), "l: not serving: no path's up");
}

static void
test_newest_generation_is_found(void **state)
{
    (void)state;
    assert_int_equal(
        export_refusal_parse(reason("server policy prevents the operation: "
                                    "[stale=41] generation 3 is too old",
                                    0))
            .newest,
        41);
}

static void
test_summary_stands_in_for_a_missing_reason(void **state)
{
    (void)state;
    assert_string_equal(
        reason("handshake: server has no export named 'l?pad=000'", ENOENT),
        "the peer does not offer this LUN");
    assert_string_equal(reason("handshake: server is shutting down", ESHUTDOWN),
                        "server is shutting down");
}

static void
test_debug_output_is_only_for_old_versions(void **state)
{
    (void)state;
    assert_false(link_refusal_in_error("1.8.0"));
    assert_false(link_refusal_in_error("1.14.2"));
    assert_true(link_refusal_in_error("1.22.0"));
    assert_true(link_refusal_in_error("2.0.0"));
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_reason_follows_a_long_export_name),
        cmocka_unit_test(test_newest_generation_is_found),
        cmocka_unit_test(test_summary_stands_in_for_a_missing_reason),
        cmocka_unit_test(test_debug_output_is_only_for_old_versions),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
