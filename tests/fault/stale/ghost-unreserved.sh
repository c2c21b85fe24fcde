#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: kernel-hosts idle
# Host a loses both paths to a LUN that is not reserved yet, while the array holds one of
# its writes.  A peer is ready, but no fence could end that write.
#
# Goal: that write waits for a path, and status names the remedy.  Other requests fail over.
# Timeline: the kernel gives the write up after 7 s.

LAB_BACKEND=kernel
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$(dirname "$0")/../../array/san.sh"
LAB_HOSTS=(a b) LAB_LUN_CONFIG+=$'\nreserve = manual'
RESEND_MS=5000 # far longer than a write through a peer takes

is_ready() { route_is a local && paths_are a 'good good' && peers_serve a; }
status_says() { [[ $(ctl a status 2>&1) == *"$1"* ]]; }
has_answer() { [[ -s $LAB_DIR/said ]]; }

kernel_gave_up() {
    (($(in_host a dmsetup status mpatha | grep -Eo ':[0-9]+ F ' | wc -l) == 2)) &&
        [[ $(in_host a cat /sys/block/dm-0/inflight) == *" 0" ]]
}

# lose_paths BLOCK - the VM writes 1 there, which the array holds, and then 2.
lose_paths() {
    within 90000 is_ready || lab_failed "a is not ready"
    array rule "name=old$1" 'initiator=*:a' op=write "lba=$(($1 * 8))" count=1 hold=before >/dev/null
    vm "signal.alarm(180); $(writes 1 "$1")" "signal.alarm(60); $(writes 2 "$1")" >"$LAB_DIR/said" 2>&1 &
    writer=$!
    eventually array_holds "old$1" 1 || lab_failed "no write hangs in the array"
    black_hole a
    within 60000 kernel_gave_up || lab_failed "the kernel keeps the write"
    expect_route a 'redirected b'
}

# The array executes the first copy, if it still has it.
finish_writes() {
    wait "$writer"
    is "the writes succeed" "$(xargs <"$LAB_DIR/said")" "ok ok"
    array release >/dev/null
}

lab_up
for host in "${LAB_HOSTS[@]}"; do
    start_proxy "$host"
    start_plugin "$host"
done
lose_paths 7
is "other requests fail over" "$(vm "$(writes 3 9)" "assert h.pread(4096, 9 * 4096)[0] == 3" | xargs)" "ok ok"
check "status names the remedy" eventually status_says 'detourctl reserve'
within "$RESEND_MS" has_answer
is "the write in flight waits" "$(<"$LAB_DIR/said")" ""
heal_paths a
finish_writes
is "the newer data stays" "$(on_lun 7)" 2
is "the LUN is still not reserved" "$(array keys | grep -c holds)" 0

stop_plugin a >/dev/null
DETOUR_LEAVE_OUT=unreserved BUILD=$BUILD/rules start_plugin a
lose_paths 8
finish_writes
is "without the rule, the old data ends on top" "$(on_lun 8)" 1
lab_end
