/* SPDX-License-Identifier: BSD-3-Clause */
/* What people are told first. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "health/judge/outlook.h"

#define LOST                                                                   \
    "'lun_status': {'verdict': {'state': 'lost', 'reason': 'no path left'}}"
#define GOOD  "'lun_status': {'verdict': {'state': 'good', 'reason': ''}}"
#define READY "'peers': [{'host': 'b', 'state': 'ready'}]"
#define BLIND                                                                  \
    "{'host': 'b', 'state': 'not ready', 'reason': 'not serving: no path'}"
#define GONE "{'host': 'c', 'state': 'not ready', 'reason': 'not connected'}"

static void
expect(const char *fields, const char *sentence)
{
    char text[OUTLOOK_MAX], json[1000];
    json_t *plugin;

    snprintf(json, sizeof json, "{'lun': 'vmstore', %s}", fields);
    for (char *p = json; *p; p++)
        if (*p == '\'')
            *p = '"';
    plugin = json_loads(json, 0, NULL);
    assert_non_null(plugin);
    assert_int_equal(outlook(plugin, text, sizeof text), *sentence != 0);
    assert_string_equal(text, sentence);
    json_decref(plugin);
}

static void
test_outlook_of_vms_that_wait(void **state)
{
    (void)state;
    expect("'route': {'phase': 'opening'}, 'queue': {'oldest_held_ms': 19600}, "
           "'peers': [" BLIND "], " LOST,
           "No host reaches vmstore: VMs have waited for 20 s. Look at the "
           "array or the SAN's switches.");
    expect("'route': {'phase': 'queueing'}, 'queue': {'oldest_held_ms': 1500}, "
           "'peers': [" BLIND ", " GONE "], " LOST,
           "This host has no path to vmstore, and c cannot serve it: not "
           "connected: VMs have waited for 1.5 s. Repair the paths (detourctl "
           "paths) or that host.");
    expect("'route': {'phase': 'queueing'}, 'peers': [" GONE "], 'lun_status': "
           "{'id': null, 'paths': [{'name': '/dev/x', 'error': 'No such "
           "file'}]}",
           "vmstore: VMs wait as soon as they use it: /dev/x: No such file. "
           "Correct its device, or bring it up.");
    expect("'route': {'phase': 'queueing', 'reason': 'starting'}, " GOOD,
           "vmstore: VMs wait as soon as they use it: starting.");
    expect("'route': {'phase': 'local'}, 'queue': {'oldest_inflight_ms': "
           "35000}, " READY ", " GOOD,
           "vmstore has not answered a VM for 35 s: look at the array.");
}

static void
test_outlook_of_vms_that_run(void **state)
{
    (void)state;
    expect("'route': {'phase': 'local'}, " READY ", " GOOD, "");
    expect("'route': {'phase': 'local'}, 'peers': [], " GOOD, "");
    expect("'route': {'phase': 'local'}, 'peers': [" GONE "], " GOOD,
           "VMs use vmstore on this host's own paths, and c cannot serve it: "
           "not connected: if these fail, VMs wait.");
    expect(
        "'route': {'phase': 'redirected', 'peer': 'b', 'since_s': 190}, " READY
        ", " LOST,
        "VMs reach vmstore through b, for 3 min, since this host has no path "
        "to it: repair the paths (detourctl paths).");
    expect("'route': {'phase': 'redirected', 'peer': 'b', 'since_s': 5, "
           "'manual': true}, " READY ", " GOOD,
           "VMs reach vmstore through b, by hand, for 5.0 s: detourctl return "
           "vmstore ends it.");
}

static void
test_outlook_of_nothing_known(void **state)
{
    (void)state;
    expect("'route': 7, 'peers': 'x'", "");
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_outlook_of_vms_that_wait),
        cmocka_unit_test(test_outlook_of_vms_that_run),
        cmocka_unit_test(test_outlook_of_nothing_known),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
