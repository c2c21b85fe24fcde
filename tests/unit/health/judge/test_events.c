/* SPDX-License-Identifier: BSD-3-Clause */
/* Past events, lost peer networks, and advice that compares the hosts. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/unit/health/judge/health_picture.h"

#define TEST(name)                                                             \
    cmocka_unit_test_setup_teardown(name, picture_setup, picture_teardown)

#define READY "'peers': [{'host': 'h2', 'state': 'ready'}]"
#define HUNG                                                                   \
    "'queue': {'stall_ms': 6000, 'oldest_inflight_ms': 6000, "                 \
    "'oldest_held_ms': 5500}, "

/* Later fields replace the healthy ones. */
static void
plugin_says(const char *lun, const char *fields)
{
    char name[40], text[4000];

    snprintf(name, sizeof name, "plugin-%s-a", lun);
    snprintf(text, sizeof text,
             "{'process': 'plugin', 'route': " LOCAL
             ", 'lun_status': " LUN_STATUS ", 'lun': '%s', %s}",
             lun, fields);
    heard("proxy", 100, PROXY);
    heard(name, 100, text);
}

/* The host has this cause alone, with these words; NULL: it has none. */
static void
expect(const char *cause, const char *words)
{
    json_auto_t *status = documents_status(&picture, &now);
    const json_t *all = json_object_get(status, "causes");
    const json_t *first = json_array_get(all, 0);
    char text[2000];

    assert_int_equal(json_array_size(all), cause ? 1 : 0);
    if (!cause)
        return;
    snprintf(text, sizeof text, "%s %s", field_text(first, "text"),
             field_text(first, "advice"));
    assert_string_equal(field_text(first, "cause"), cause);
    if (!strstr(text, words))
        fail_msg("\"%s\" lacks \"%s\"", text, words);
}

static void
test_long_stalls_warn_for_a_while_and_block_nothing(void **state)
{
    json_auto_t *status = NULL;

    (void)state;
    plugin_says("vm1", "'stalls': {'time_ms': {'hour': 19999, 'age_s': 1}}");
    expect(NULL, NULL);
    plugin_says("vm1", "'stalls': {'time_ms': {'hour': 25000, 'age_s': 900}}");
    expect(NULL, NULL);
    plugin_says("vm1", "'stalls': {'time_ms': {'hour': 25000, 'age_s': 45}}");
    expect("stalls", "VMs have waited for 25 s");
    status = documents_status(&picture, &now);
    assert_string_equal(field_text(status, "status"), "warn");
    assert_true(judge_as_wanted(json_object_get(status, "checks"), NULL));
    assert_int_equal(
        field_count(json_object_get(status, "luns"), "status", "warn"), 0);
}

static void
test_a_stall_that_goes_on_is_one_cause(void **state)
{
    (void)state;
    plugin_says("vm1",
                HUNG "'stalls': {'time_ms': {'hour': 25000, 'age_s': 0}}");
    expect("hung", "does not complete");
}

static void
test_the_third_crash_warns(void **state)
{
    (void)state;
    plugin_says("vm1", "'restarts': {'total': 9, 'hour': 2, 'age_s': 1}");
    expect(NULL, NULL);
    plugin_says("vm1", "'restarts': {'total': 9, 'hour': 3, 'age_s': 1}");
    expect("restarts", "Repeated restarts of plugin-vm1-a");
}

static void
test_one_unstable_cable_is_one_cause_for_all_luns(void **state)
{
#define FLAPS(name)                                                            \
    "'lun_status': {'verdict': {'state': 'good'}, 'registration': {'state': "  \
    "'registered'}, 'paths': [{'name': '" name "', 'state': 'good', "          \
    "'failures': {'hour': 3, 'age_s': 9}}]}"
    (void)state;
    plugin_says("vm1", FLAPS("sdb"));
    plugin_says("vm1-a", FLAPS("sdd"));
    expect("path_failures", "Unstable path to 2 LUNs");
    expect("path_failures", "path sdb of vm1");
}

static void
test_the_last_stable_path_is_not_to_be_disabled(void **state)
{
#define FLAPS_BESIDE(other)                                                    \
    "'lun_status': {'verdict': {'state': 'good'}, 'registration': {'state': "  \
    "'registered'}, 'paths': [{'name': 'sdb', 'state': 'good', 'failures': "   \
    "{'hour': 3, 'age_s': 9}}, {" other "}]}"
    (void)state;
    plugin_says("vm1", FLAPS_BESIDE("'state': 'good'"));
    expect("path_failures", "path sdb of vm1, or disable it.");
    plugin_says("vm1", FLAPS_BESIDE("'state': 'failed'"));
    expect("path_failures", "path sdb of vm1. For");
    plugin_says("vm1",
                FLAPS_BESIDE("'state': 'good', 'failures': {'hour': 3}"));
    expect("path_failures", "path sdb of vm1. For");
}

static void
test_luns_that_share_a_cause_keep_their_figures(void **state)
{
    (void)state;
    plugin_says("vm1", "'stalls': {'time_ms': {'hour': 21000, 'age_s': 1}}");
    plugin_says("vm1-a", "'stalls': {'time_ms': {'hour': 95000, 'age_s': 1}}");
    expect("stalls", "2 LUNs: VMs have waited for 21 to 95 s");
}

#define PATHS(verdict, first)                                                  \
    "'lun_status': {'verdict': {" verdict "}, 'registration': {'state': "      \
    "'registered'}, 'paths': [{'name': 'sdb', " first "}, {'name': 'sdc', "    \
    "'state': 'good'}]}"

static void
test_a_path_that_does_not_work_is_named(void **state)
{
    (void)state;
    plugin_says("vm1", PATHS("'state': 'good'",
                             "'state': 'good', 'detail': 'completes no "
                             "commands; not in use'"));
    expect("paths", "1 of 2 paths work. Restore path sdb of vm1 before");
    plugin_says("vm1", PATHS("'state': 'degraded'", "'state': 'failed'"));
    expect("paths", "Restore path sdb of vm1 before");
    plugin_says("vm1", PATHS("'state': 'degraded', 'lossy_path': 'sdb'",
                             "'state': 'good'"));
    expect("paths", "multipathd fail path sdb");
}

static void
test_no_path_is_good_while_all_are_down(void **state)
{
    json_auto_t *status = NULL;

    (void)state;
    plugin_says("vm1", PATHS("'state': 'lost'", "'state': 'good'"));
    status = documents_status(&picture, &now);
    JSON_EACH(check, json_object_get(status, "checks"))
        if (field_is(check, "aspect", "paths") &&
            field_is(check, "source", "plugin-vm1-a"))
            assert_true(field_number(check, "value", -1) == 0);
}

static void
test_commands_have_the_names_that_are_known(void **state)
{
#define THROUGH_H2(peers)                                                      \
    HUNG "'route': {'phase': 'redirected', 'peer': 'h2'}, 'peers': [{'host': " \
         "'h2', 'state': 'ready'}" peers "]"
    (void)state;
    plugin_says("vm1", THROUGH_H2(", {'host': 'h3', 'state': 'ready'}"));
    expect("hung", "detourctl redirect vm1 h3");
    plugin_says("vm1", "'lun_status': {'verdict': {'state': 'good'}, "
                       "'registration': {'keyless_path': 'sdc'}}");
    expect("registration", "multipathd del path sdc");
    plugin_says("vm1", READY);
    picture_heard(heard("plugin-vm1-main", 0, PLUGIN), NULL, "dead", NOW_MS);
    expect("process", "systemctl status detour-plugin@vm1");
    picture_heard(heard("plugin-vm1-web", 0, PLUGIN), NULL, "dead", NOW_MS);
    expect("process", "detour-plugin@vm1 (likewise for the others)");
    heard("plugin-vm1-main", 0, PLUGIN);
    expect("process", "systemctl status 'detour-*@web.service'");
}

static void
test_a_stall_that_a_fence_explains_blames_no_link(void **state)
{
#define FENCED(age_s)                                                          \
    HUNG READY ", " PATHS("'state': 'good', 'peer_fence_age_s': " age_s,       \
                          "'state': 'good'")
    (void)state;
    plugin_says("vm1", FENCED("5.5"));
    expect("hung", "Another host was fenced");
    plugin_says("vm1", FENCED("7")); /* between its PREEMPT and its reset */
    expect("hung", "Another host was fenced");
    plugin_says("vm1", FENCED("20")); /* before the request was sent */
    expect("hung", "The peers are prompt");
}

static void
test_a_lost_network_warns_but_a_lost_peer_does_not(void **state)
{
#define LINKS(first, down_s)                                                   \
    "'peers': [{'host': 'h3', 'state': 'ready'}, {'host': 'h2', 'links': ["    \
    "{'address': '10.0.1.2', 'state': '" first "'}, {'address': '10.0.2.2', "  \
    "'state': 'connecting', 'down_s': " down_s "}]}]"
    (void)state;
    plugin_says("vm1", LINKS("parked", "4"));
    expect(NULL, NULL);
    plugin_says("vm1", LINKS("connecting", "75"));
    expect(NULL, NULL);
    plugin_says("vm1", LINKS("parked", "75"));
    expect("links", "no connection to 10.0.2.2");
}

static void
test_the_array_is_blamed_only_if_another_host_suffers(void **state)
{
    (void)state;
    plugin_says("vm1", HUNG READY);
    expect("hung", "detourctl redirect vm1");
    plugin_says("vm1", HUNG
                "'peers': [{'host': 'h2', 'state': 'ready', 'lag_ms': 900}]");
    expect("hung", "late on h2 too. Check the array");
    plugin_says("vm1", HUNG "'peers': [{'host': 'h2', 'state': 'not ready'}]");
    expect("hung", "No peer is ready for a comparison");
}

static void
test_a_peer_with_prompt_probes_and_frozen_vms_suffers_too(void **state)
{
    const char *format = "{s:[{s:s, s:[s]}]}";

    (void)state;
    plugin_says("vm1", HUNG READY);
    picture_heard(&picture.hosts[0],
                  json_pack(format, "causes", "cause", "hung", "about", "far"),
                  "", NOW_MS);
    expect("hung", "The peers are prompt");
    picture_heard(&picture.hosts[0],
                  json_pack(format, "causes", "cause", "hung", "about", "vm1"),
                  "", NOW_MS);
    expect("hung", "late on h2 too. Check the array");
}

static void
test_incidents_that_began_together_are_one(void **state)
{
    json_auto_t *status = NULL;
    const json_t *all, *first;

    (void)state;
    plugin_says("vm1", "'incidents': [{'time': 100, 'duration_s': 5, "
                       "'longest_wait_ms': 900, 'cause': 'a'}, {'time': 108}]");
    plugin_says("vm1-a", "'incidents': [{'time': 102, 'duration_s': 40, "
                         "'longest_wait_ms': 31000, 'cause': 'b'}, 7]");
    status = documents_status(&picture, &now);
    all = json_object_get(status, "incidents");
    first = field_find(all, "about", "2 LUNs");
    assert_string_equal(field_text(first, "cause"), "b");
    assert_string_equal(field_text(first, "status"), "fail");
    assert_true(field_number(first, "duration_s", 0) == 42);
    assert_int_equal(field_count(all, "about", "vm1"), 1);
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_long_stalls_warn_for_a_while_and_block_nothing),
        TEST(test_a_stall_that_goes_on_is_one_cause),
        TEST(test_the_third_crash_warns),
        TEST(test_one_unstable_cable_is_one_cause_for_all_luns),
        TEST(test_the_last_stable_path_is_not_to_be_disabled),
        TEST(test_luns_that_share_a_cause_keep_their_figures),
        TEST(test_a_path_that_does_not_work_is_named),
        TEST(test_no_path_is_good_while_all_are_down),
        TEST(test_commands_have_the_names_that_are_known),
        TEST(test_a_stall_that_a_fence_explains_blames_no_link),
        TEST(test_a_lost_network_warns_but_a_lost_peer_does_not),
        TEST(test_the_array_is_blamed_only_if_another_host_suffers),
        TEST(test_a_peer_with_prompt_probes_and_frozen_vms_suffers_too),
        TEST(test_incidents_that_began_together_are_one),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
