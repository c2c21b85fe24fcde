#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: kernel-hosts idle
# Linux's NVMe target holds a write of host a, and a loses that controller.
# Linux repeats the write on the other controller at once.  Two peers are ready.
#
# Goal: a answers that write only after a peer's abort, even if both peers are drained.  It does
# not fail over, and does not wait for the quiesce time.
# Timeline: the target's abort waits for the write; the quiesce time is 25 s.  Linux
# connects again after 10 s.
#
# The target does not see the connections close.  Linux 7.3 can crash if it frees a controller
# while an abort waits for that controller's write (nvmet_pr_do_abort()).

LAB_BACKEND=kernel KERNEL_ARRAYS=1
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/lib/nvme.sh
. "$LAB_LIB/nvme.sh"
LAB_LUN_CONFIG='' LAB_START_MS=60000
HOLD_MS=2000    # far longer than Linux takes to repeat a write
PROMPT_MS=12000 # half of the quiesce time

logged() { grep -c -- "$1" "$LAB_DIR/log/plugin-a-vm"; }
has_answer() { [[ -s $LAB_DIR/said ]]; }
live_controllers() { [[ $(in_host a sh -c 'cat /sys/class/nvme/*/state' | grep -c live) == "$1" ]]; }
is_ready() { live_controllers 2 && route_is a local && [[ $(vm "$(writes 1 1)") == ok ]]; }

# The number of the path whose controller has a write in flight.
busy_path() {
    # shellcheck disable=SC2016 # for the host's shell
    in_host a sh -c 'for c in /sys/class/nvme/*; do
        grep -q " 0$" $c/nvme*c*n*/inflight || cat $c/address
    done' | grep -qF "traddr=$(address gw san1)," && echo 1 || echo 2
}

# lose_controller BLOCK - the VM writes 1 there, which the target holds, and then 2.
# The target executes the first copy after HOLD_MS, or once both writes are answered.
# Sets early to those answers, and waited_ms to the time from the loss to the last one.
lose_controller() {
    local writer path began
    within 90000 is_ready || lab_failed "a is not ready"
    array rule "name=old$1" op=write "lba=$(($1 * 8))" count=1 hold=before >/dev/null
    vm "signal.alarm(90); $(writes 1 "$1")" "$(writes 2 "$1")" >"$LAB_DIR/said" 2>&1 &
    writer=$!
    eventually array_holds "old$1" 1 || lab_failed "no write hangs in the target"
    path=$(busy_path)
    cut_path a "$path"
    in_host a ss -K dst "$(address gw "san$path")" &>/dev/null
    eventually live_controllers 1 || lab_failed "a does not lose the controller"
    began=$(now_ms)
    if within "$HOLD_MS" has_answer; then wait "$writer"; fi
    early=$(xargs <"$LAB_DIR/said")
    array release >/dev/null
    wait "$writer"
    waited_ms=$(($(now_ms) - began))
    is "the writes succeed" "$(xargs <"$LAB_DIR/said")" "ok ok"
    heal_path a "$path"
}

# expect_fence NAME BLOCK
expect_fence() {
    local failovers
    failovers=$(logged '-> opening')
    lose_controller "$2"
    is "$1: no answer while the target has the first copy" "$early" ""
    is "$1: the newer data stays" "$(on_lun "$2")" 2
    check "$1: the abort ends the wait ($waited_ms ms)" test "$waited_ms" -lt "$PROMPT_MS"
    is "$1: there was no failover" "$(logged '-> opening')" "$failovers"
}

restart_without() {
    stop_plugin a >/dev/null
    DETOUR_LEAVE_OUT=$1 BUILD=$BUILD/rules start_plugin a
}

lab_up
start_hosts
within 30000 none_pending || lab_failed "the LUN is not reserved"
expect_fence "ready peers" 7

for host in b c; do post "proxy-$host" /drain >/dev/null; done
expect_fence "drained peers" 8
for host in b c; do post "proxy-$host" /undrain >/dev/null; done

restart_without peer-abort
lose_controller 9
check "without a peer's abort, the write waits for the quiesce time ($waited_ms ms)" \
    test "$waited_ms" -gt $((2 * PROMPT_MS - HOLD_MS))
is "the newer data stays then too" "$(on_lun 9)" 2

restart_without lost-path
lose_controller 10
is "without the rule, the old data ends on top" "$(on_lun 10)" 1
lab_end
