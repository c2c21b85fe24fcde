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
#define BLIND "{'host': 'b', 'state': 'not ready', 'cause': 'no_paths'}"
#define PROMPT                                                                 \
    "The peers are prompt, so check this host: its cables, optics and switch " \
    "ports, the SAN's MTU, iscsid, multipathd and its own load."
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
    assert_int_equal(outlook(plugin, NULL, text, sizeof text), *sentence != 0);
    assert_string_equal(text, sentence);
    json_decref(plugin);
}

static void
test_outlook_of_vms_that_wait(void **state)
{
    (void)state;
    expect("'route': {'phase': 'opening'}, 'queue': {'stall_ms': 19600}, "
           "'peers': [" BLIND "], " LOST,
           "All paths down for vmstore on every host. I/O is stalled (20 s). "
           "Check the array and the SAN switches, and that no two hosts have "
           "the same initiator name.");
    expect("'route': {'phase': 'queueing'}, 'peers': [{'host': 'b', 'cause': "
           "'stalled'}], " LOST,
           "All paths down for vmstore on every host. I/O is stalled. "
           "Check the array and the SAN switches, and that no two hosts have "
           "the same initiator name.");
    expect("'route': {'phase': 'queueing'}, 'queue': {'stall_ms': 1500}, "
           "'peers': [" BLIND ", " GONE "], " LOST,
           "All paths down for vmstore on every host that responds (c does "
           "not). I/O is stalled (1.5 s). Check the array and the SAN "
           "switches, and that no two hosts have the same initiator name.");
    expect("'route': {'phase': 'queueing'}, 'queue': {'stall_ms': 1500}, "
           "'peers': [" GONE "], " LOST,
           "All paths down for vmstore, and no peer has taken over (c: not "
           "connected). I/O is stalled (1.5 s). Restore this host's paths "
           "(detourctl paths) or a peer (detourctl peers).");
    expect("'route': {'phase': 'queueing'}, 'peers': [" GONE ", {'host': 'b', "
           "'cause': 'draining', 'reason': 'any words'}], " LOST,
           "All paths down for vmstore, and no peer has taken over (c: not "
           "connected). I/O is stalled. If b can serve, run there: detourctl "
           "undrain. Restore this host's paths (detourctl paths) or a peer "
           "(detourctl peers).");
    expect("'route': {'phase': 'queueing'}, 'peers': [" GONE "], 'lun_status': "
           "{'id': null, 'paths': [{'name': '/dev/x', 'error': 'No such "
           "file'}]}",
           "Cannot open vmstore (/dev/x: No such file). I/O is stalled. "
           "Correct device in detour.conf, or bring the device online.");
    expect("'route': {'phase': 'queueing', 'wait': {'name': 'old-writes', "
           "'for': 'b', 'until': 'fenced', 'detail': 'starting'}}, " GOOD,
           "I/O to vmstore is stalled although local paths work: starting. "
           "Waiting for b (old-writes), until fenced. "
           "Look for hosts that must be fenced first: detourctl status --long");
    expect("'route': {'phase': 'local', 'reason': 'failback', 'wait': null}, "
           "'queue': {'stall_ms': 9000}, " GOOD,
           "I/O to vmstore is stalled (9.0 s) although local paths work. "
           "Requests wait behind slower ones, such as large trims or zeroes. "
           "If this lasts, check the array's load: detourctl status --long");
    expect("'route': {'phase': 'local'}, 'queue': {'oldest_inflight_ms': "
           "35000, 'stall_ms': 35000}, " READY ", " GOOD,
           "I/O to vmstore does not complete (35 s). " PROMPT
           " To use a peer meanwhile: detourctl redirect vmstore");
}

static void
test_outlook_follows_a_peers_cause_and_not_its_text(void **state)
{
    (void)state;
    expect("'route': {'phase': 'queueing'}, 'peers': [{'host': 'b', 'cause': "
           "'no_paths', 'reason': 'any words'}], " LOST,
           "All paths down for vmstore on every host. I/O is stalled. "
           "Check the array and the SAN switches, and that no two hosts have "
           "the same initiator name.");
    expect("'route': {'phase': 'queueing'}, 'peers': [{'host': 'b', 'cause': "
           "'refused', 'reason': 'not serving: no path'}], " LOST,
           "All paths down for vmstore, and no peer has taken over (b: not "
           "serving: no path). I/O is stalled. Restore this host's paths "
           "(detourctl paths) or a peer (detourctl peers).");
}

static void
test_outlook_of_vms_that_run(void **state)
{
    (void)state;
    expect("'route': {'phase': 'local'}, " READY ", " GOOD, "");
    expect("'route': {'phase': 'local'}, 'peers': [], " GOOD, "");
    expect("'route': {'phase': 'local'}, 'peers': [" GONE "], " GOOD,
           "No failover for vmstore: no peer is ready (c: not connected). I/O "
           "stalls if the local paths fail. Check the peers' proxies and the "
           "network: detourctl peers");
    expect("'route': {'phase': 'redirected', 'peer': 'b', 'since_s': 5}, " READY
           ", 'lun_status': {'verdict': {'state': 'lost', 'since_s': 190}}",
           "All paths down for vmstore (3 min). I/O is redirected through b. "
           "Check this host's links, its mapping on the array, and that its "
           "initiator name is unique: detourctl paths");
    expect("'route': {'phase': 'redirected', 'peer': 'b', 'since_s': 5, "
           "'manual': true}, " READY ", " GOOD,
           "I/O to vmstore is redirected manually through b (5.0 s). To fail "
           "back: detourctl return vmstore");
    expect(
        "'route': {'phase': 'redirected', 'peer': 'b', 'since_s': 5}, " READY
        ", 'lun_status': {'verdict': {'state': 'slow'}}",
        "Slow paths to vmstore. I/O is redirected through b (5.0 s). " PROMPT);
}

static void
test_no_failover_names_the_peer_without_paths(void **state)
{
    (void)state;
    expect("'route': {'phase': 'local', 'reason': 'starting'}, 'peers': [" BLIND
           "], " GOOD,
           "No failover for vmstore: no peer is ready (b has no paths). I/O "
           "stalls if the local paths fail. Restore the peers' paths. On each "
           "peer, run: detourctl paths");
}

static void
test_hold_down_counts_down(void **state)
{
    (void)state;
    expect("'route': {'phase': 'redirected', 'peer': 'b', 'since_s': 5, "
           "'hold_down_s': 10}, 'lun_status': {'verdict': {'state': 'good', "
           "'since_s': 4}}, " READY,
           "I/O to vmstore is redirected through b (5.0 s), and local paths "
           "work. Failback is automatic in 6.0 s if the paths stay up.");
}

static void
test_wait_after_a_failed_failback_counts_down(void **state)
{
    (void)state;
    expect(
        "'route': {'phase': 'redirected', 'peer': 'b', 'since_s': 15, "
        "'hold_down_s': 10, 'backoff_left_s': 17}, 'lun_status': {'verdict': "
        "{'state': 'good', 'since_s': 14}}, " READY,
        "I/O to vmstore is redirected through b (15 s), and local paths "
        "work. Failback is automatic in 17 s if the paths stay up.");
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
        cmocka_unit_test(test_outlook_follows_a_peers_cause_and_not_its_text),
        cmocka_unit_test(test_outlook_of_vms_that_run),
        cmocka_unit_test(test_no_failover_names_the_peer_without_paths),
        cmocka_unit_test(test_hold_down_counts_down),
        cmocka_unit_test(test_wait_after_a_failed_failback_counts_down),
        cmocka_unit_test(test_outlook_of_nothing_known),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
