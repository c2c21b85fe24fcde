/* SPDX-License-Identifier: BSD-3-Clause */
/* The causes of several hosts: what is merged, and what comes first. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "health/daemon/overview_causes.h"
#include "health/daemon/page_causes.h"
#include "health/judge/fields.h"
#include "health/judge/names.h"

static json_t *cluster, *hosts;

static int
setup([[maybe_unused]] void **state)
{
    hosts = json_array();
    cluster = json_pack("{s:s, s:o}", "host", "a", "hosts", hosts);
    return 0;
}

static int
teardown([[maybe_unused]] void **state)
{
    json_decref(cluster);
    return 0;
}

static json_t *
reports(const char *host, const char *status, const char *text,
        const char *advice)
{
    json_t *cause = json_pack("{s:s, s:s, s:s}", "status", status, "text", text,
                              "advice", advice);

    json_array_append_new(hosts, json_pack("{s:s, s:b, s:{s:[o]}}", "host",
                                           host, "answers", true, "answer",
                                           "causes", cause));
    return cause;
}

static json_t *
is_silent(const char *name)
{
    json_t *host = json_pack("{s:s, s:b}", "host", name, "answers", false);

    json_array_append_new(hosts, host);
    return host;
}

/* A line for each cause, and an indented one for each step. */
static void
expect(const char *lines)
{
    json_auto_t *causes = overview_causes(cluster);
    char text[4000] = "", names[NAMES_TEXT_MAX];
    FILE *f = fmemopen(text, sizeof text, "w");

    JSON_EACH(cause, causes) {
        fprintf(f, "%s %s: %s\n", field_text(cause, "status"),
                names_print(json_object_get(cause, "hosts"), names),
                field_text(cause, "text"));
        JSON_EACH(step, json_object_get(cause, "steps"))
            fprintf(f, " %s: %s\n",
                    names_print(json_object_get(step, "hosts"), names),
                    field_text(step, "advice"));
    }
    fclose(f);
    assert_string_equal(text, lines);
}

static void
test_each_host_keeps_its_own_advice([[maybe_unused]] void **state)
{
    reports("b", "warn", "Unstable path.", "Disable sdb.");
    reports("c", "warn", "Unstable path.", "Disable sdc.");
    reports("d", "warn", "Unstable path.", "Disable sdb.");
    expect("warn b, c and d: Unstable path.\n"
           " b and d: Disable sdb.\n"
           " c: Disable sdc.\n");
}

static void
test_durations_become_ranges([[maybe_unused]] void **state)
{
    reports("a", "warn", "Down (11 s) for 2 LUNs, 3 ms.", "Wait 4.0 s.");
    reports("b", "warn", "Down (9.5 s) for 2 LUNs, 3 ms.", "Wait 6.0 s.");
    reports("c", "warn", "Down (14 s) for 2 LUNs, 3 ms.", "Wait 5.0 s.");
    reports("d", "warn", "Down (14 s) for 3 LUNs, 3 ms.", "");
    expect("warn a, b and c: Down (9.5 to 14 s) for 2 LUNs, 3 ms.\n"
           " a, b and c: Wait 4.0 to 6.0 s.\n"
           "warn d: Down (14 s) for 3 LUNs, 3 ms.\n");
}

static void
test_a_failure_is_not_merged_into_a_warning([[maybe_unused]] void **state)
{
    reports("a", "warn", "Late (6.0 s).", "");
    reports("b", "fail", "Late (31 s).", "");
    expect("fail b: Late (31 s).\nwarn a: Late (6.0 s).\n");
}

static void
test_this_host_gets_its_name([[maybe_unused]] void **state)
{
    reports("b", "warn", "Fault: this host was fenced.", "Check this host.");
    reports("c", "warn", "Down.", "Check this host's links.");
    reports("d", "warn", "Down.", "Check this host's links.");
    expect("warn b: Fault: host b was fenced.\n"
           " b: Check host b.\n"
           "warn c and d: Down.\n"
           " c and d: Check each host's links.\n");
}

static void
test_the_present_comes_before_the_past([[maybe_unused]] void **state)
{
    static const char *const order[] = {"d", "c", "b", "a"};
    json_auto_t *causes = nullptr;
    char names[NAMES_TEXT_MAX];

    json_object_set_new(reports("a", "warn", "Was.", ""), "past", json_true());
    reports("b", "warn", "Is.", "");
    reports("c", "fail", "Fails.", "");
    is_silent("d");
    causes = overview_causes(cluster);
    assert_int_equal(json_array_size(causes), 4);
    for (size_t i = 0; i < 4; i++)
        assert_string_equal(
            names_print(json_object_get(json_array_get(causes, i), "hosts"),
                        names),
            order[i]);
}

static void
expect_on_page(const char *html)
{
    char text[4000] = "";
    FILE *f = fmemopen(text, sizeof text, "w");

    page_causes_write(f, cluster);
    fclose(f);
    if (!strstr(text, html))
        fail_msg("\"%s\" lacks \"%s\"", text, html);
}

static void
test_commands_can_be_pasted([[maybe_unused]] void **state)
{
    reports("a", "warn", "Down.",
            "Run there: detourctl undrain. Check multipathd and (detourctl "
            "paths): multipathd fail path sdb (likewise for the others)");
    is_silent("b");
    expect_on_page("Run there: <code>detourctl undrain</code>. Check "
                   "multipathd and (<code>detourctl paths</code>): "
                   "<code>multipathd fail path sdb</code> (likewise");
    expect_on_page("<code>detourctl gone b</code></p>");
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int
main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_each_host_keeps_its_own_advice),
        TEST(test_durations_become_ranges),
        TEST(test_a_failure_is_not_merged_into_a_warning),
        TEST(test_this_host_gets_its_name),
        TEST(test_the_present_comes_before_the_past),
        TEST(test_commands_can_be_pasted),
    };

    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
