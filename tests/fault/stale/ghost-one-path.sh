#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: kernel-hosts idle
# The array holds a write of host a, and the cable to that port goes silent.
# dm-multipath repeats the write on the other path.  A peer is ready.
#
# Goal: with default settings and an untested array, a fences its old key before it answers
# that write.  It takes the path back later, without a failover or a LUN RESET.
# Timeline: the kernel gives the path up after 7 s.

LAB_BACKEND=kernel
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$(dirname "$0")/../../array/san.sh"
LAB_HOSTS=(a b)

logged() { grep -c -- "$1" "$LAB_DIR/log/plugin-a-vm"; }
has_logged() { (($(logged "$1") == $2)); }
paths_are_active() { [[ $(in_host a dmsetup status mpatha) != *" F "* ]]; }
write_fails_the_path() { [[ $(vm "$(writes 1 1)") == ok ]] && has_logged 'failing path' 1; }
is_whole() {
    paths_are_active && vm "$(writes 1 1)" >/dev/null && route_is a local &&
        (($(array keys | grep -c "^$(field plugin-a-vm .lun_status.registration.key)") == 2))
}

# lose_path BLOCK - the VM writes 1 there until port 1 holds a write, and then 2.
lose_path() {
    local writer
    array rule "name=old$1" 'initiator=*:a' op=write "lba=$(($1 * 8))" port=1 \
        count=1 hold=before >/dev/null
    vm "signal.alarm(180); import os
while not os.path.exists('$LAB_DIR/held$1'): $(writes 1 "$1")" "$(writes 2 "$1")" \
        >"$LAB_DIR/said" 2>&1 &
    writer=$!
    check "a write hangs in the array" eventually array_holds "old$1" 1
    touch "$LAB_DIR/held$1"
    cut_path a 1
    wait "$writer"
    is "the writes succeed" "$(xargs <"$LAB_DIR/said")" "ok ok"
    array release >/dev/null
}

lab_up
start_hosts
within 30000 none_pending || lab_failed "the LUN is not reserved"
failovers=$(logged '-> opening') blamed=$(logged ': another host fenced')
lose_path 7
is "the newer data stays" "$(on_lun 7)" 2

# multipathd reinstates the path, although its port is still starting.
array rule name=boot 'initiator=*:a' port=1 op=pr-out sense=2/04/01 >/dev/null
heal_path a 1
within 60000 paths_are_active || lab_failed "the path does not return"
array rule name=test 'initiator=*:a' port=1 op=ready hold=before >/dev/null
eventually array_holds test 1 || lab_failed "multipathd does not test the path"
check "a path that cannot register yet is failed again" eventually write_fails_the_path
array forget all >/dev/null
array release >/dev/null
check "the path gets a key again" within 60000 is_whole
is "the log blames no other host" "$(logged ': another host fenced')" "$blamed"
is "there was no failover" "$(logged '-> opening')" "$failovers"
is "and no LUN RESET" "$(array log | grep -c 'task done')" 0

stop_plugin a >/dev/null
DETOUR_LEAVE_OUT=lost-path BUILD=$BUILD/rules start_plugin a
eventually is_whole || lab_failed "a does not start again"
lose_path 8
is "without the rule, the old data ends on top" "$(on_lun 8)" 1
lab_end
