#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: kernel-hosts
# A path of host a returns without its key while the array completes none of a's writes.  A peer
# is ready.
#
# Goal: a waits for those writes and then takes a new key, without a failover.  If it
# loses its key meanwhile, it stops waiting: with TAS = 0 the writes may never be answered.

LAB_BACKEND=kernel
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$(dirname "$0")/../../array/san.sh"
LAB_HOSTS=(a b)
PAUSE_S=12 # longer than a drain and a registration together, and within the budget

logged() { grep -c -- "$1" "$LAB_DIR/log/plugin-a-vm"; }
has_logged() { (($(logged "$1") >= $2)); }
path_has_failed() { [[ $(in_host a dmsetup status mpatha) == *" F "* ]]; }
key_of_a() { field plugin-a-vm .lun_status.registration.key; }
has_key_on_one_path() { (($(array keys | grep -c "^$(key_of_a)") == 1)) && route_is a local; }

# return_path N - for the Nth time, port 1 misses a new key, and returns while a write hangs.
return_path() {
    cut_path a 1
    within 60000 path_has_failed || lab_failed "Linux does not give the path up"
    array lose keys "$(key_of_a)" >/dev/null
    within 60000 has_key_on_one_path || lab_failed "a takes no new key"
    failovers=$(logged '-> opening') # the silent path may have caused one
    array rule "name=pause$1" 'initiator=*:a' op=write hold=before >/dev/null
    vm "signal.alarm(180); $(writes "$1" 7)" >"$LAB_DIR/said" 2>&1 &
    writer=$!
    eventually array_holds "pause$1" 1 || lab_failed "a does not write"
    sleep 1 # until it counts as a stall
    heal_path a 1
    within 60000 route_is a returning || lab_failed "a does not notice the path"
}

resume() {
    array forget all >/dev/null
    array release >/dev/null
    wait "$writer"
    is "the write succeeds" "$(<"$LAB_DIR/said")" ok
}

lab_up
start_hosts
within 30000 none_pending || lab_failed "the LUN is not reserved"

return_path 1
sleep "$PAUSE_S"
resume
expect_route a local
is "there was no failover" "$(logged '-> opening')" "$failovers"
is "both paths have the new key" "$(array keys | grep -c "^$(key_of_a)")" 2

stop_plugin a >/dev/null # it would allow the next write as long as the last one took
start_plugin a
eventually route_is a local || lab_failed "a does not start again"
return_path 2
array lose keys "$(key_of_a)" >/dev/null
check "without its key, a asks a peer" within 20000 has_logged '-> opening' $((failovers + 1))
resume
is "the data is on the LUN" "$(on_lun 7)" 2
lab_end
