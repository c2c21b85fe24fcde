#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: root kernel-hosts
# detour-site-test is killed in each step, stops, and loses a host.
#
# Goal: each host restores its paths by itself, nothing is left, and status passes.
# shellcheck disable=SC2317 # conditions are functions, given by name

# shellcheck source=tests/lib/site.sh
. "$(dirname "$0")/../../lib/site.sh"
site_enter "$@"

# test_status HOST FIELD... - of the site test's plugin there.
test_status() {
    "$LAB_ASK" "$LAB_RUN/site-$1.sock" GET /status "${@:2}" 2>/dev/null
}

# test_has HOST FIELD PATTERN - a condition.
test_has() {
    # shellcheck disable=SC2053 # it is a pattern
    [[ $(test_status "$1" "$2") == $3 ]] || { nap 300 && return 1; }
}

is_loaded() { test_has a queue.answered '[1-9][0-9][0-9]*'; }
is_degraded() { test_has a lun_status.verdict.state degraded; }
is_redirected() { test_has a route.phase redirected; }
peer_has_no_paths() { test_has b route.phase redirected || test_has c route.phase redirected; }
has_second_peer() { is_redirected && test_has a 'peers.*.state' '*not ready*'; }
has_crashed() { [[ $(test_status a pid) != "${FIRST_PID-}" ]]; }
has_keys() { [[ $(spare_keys) == *de70* ]]; }

# begin STEP CONDITION - the test runs until the condition holds.
begin() {
    site_start --yes --steps "$1" --outage 600 "$SPARE"
    if [[ $2 == has_crashed ]]; then
        eventually test_has a pid '[0-9]*' && FIRST_PID=$(test_status a pid)
    fi
    eventually "$2" || lab_failed "the step $1 does not reach $2"
}

# killed STEP CONDITION
killed() {
    begin "$@"
    lab_signal site KILL
    load_ended site "$PATIENCE_MS"
    is "it is killed in $1, once $2" $? 137
    expect_clean "killed in $1"
}

each_step() {
    killed quiet has_keys
    killed quiet is_loaded
    killed one-path is_degraded
    killed all-paths is_redirected
    killed peer-paths peer_has_no_paths
    killed peer-crash has_second_peer
    killed plugin-crash has_crashed
}

other_endings() {
    local peer
    begin all-paths is_redirected
    lab_signal site TERM
    site_ends "a signal ends it without a verdict" 2 'verdict: incomplete: interrupted'
    is "it has cleaned up when it exits" "$(traces)" "$PRISTINE"

    begin peer-paths peer_has_no_paths
    lab_signal site STOP
    eventually server a 'sleep 3; test ! -e /run/detour-site-test'
    lab_signal site CONT
    site_ends "hosts that hear nothing leave the test" 2 'verdict: incomplete'
    expect_clean "without heartbeats"

    begin peer-paths peer_has_no_paths
    peer=c
    ! test_has b route.phase redirected || peer=b
    typed $peer 'systemctl kill --signal=KILL detour-site-test'
    site_ends "a lost host ends it without a verdict" 2 "verdict: incomplete: $peer: "
    expect_clean "after the death of an agent"

    begin quiet is_loaded
    power_off c
    site_ends "so does a host that dies" 2 'left behind on c: its clean-up is not confirmed'
    is "the others have removed all keys" "$(spare_keys)" ""
    is "and all data" "$(tr -d '\0' <"$LAB_DIR/$SPARE_FILE" | wc -c)" 0
    { power_on c && server_booted c; } || lab_failed "c does not boot again"
    server_forward c
    expect_clean "after its boot"
}

site_up
for h in "${LAB_HOSTS[@]}"; do
    "$AGENT" forward "$LAB_RUN/site-$h.sock" "$(kernel_agent "$h")" \
        /run/detour-site-test/run/plugin-detour-site-test-main.sock 2>/dev/null &
done
each_step
other_endings
guests_stop
lab_end
