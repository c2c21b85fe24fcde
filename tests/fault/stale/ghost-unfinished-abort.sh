#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: namespaces
# Over iscsi://, a's abort of its dead session waits for a write.  b's proxy restarts, so it
# has never seen that session's key.  a then loses its other path, and b fences it.
#
# Goal: b takes the abort of a's remaining keys for no fence, and resets the LUN.  Without
# that rule the old data ends on top.
# Timeline: the array holds the write until the VM has overwritten it, or for 5 s.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$LAB_TOP/tests/array/san.sh"
# shellcheck source=tests/lib/slow-aborts.sh
. "$LAB_LIB/slow-aborts.sh"
ABORT_MS=5000

has_all_keys() { (($(array keys | grep -Ec "^de70.{3}00$(host_number a)") == 4)); }

# fence_during_the_abort BUILD - of b's new proxy.
fence_during_the_abort() {
    await "each session of a has its key" has_all_keys
    hold_write a a
    slow_abort a cut_path a "$HELD_PORT"
    runs b "$1" proxy
    await "b stands by" peers_serve a
    cut_path a "$OTHER_PORT"
    overwrite a
}

lab_up
array set tas on >/dev/null
start_hosts
fence_during_the_abort "$BUILD"
newer_data_stays "a new proxy fences a"

heal_paths a
await "a fails back" route_is a local
DETOUR_LEAVE_OUT=key-order fence_during_the_abort "$BUILD/rules"
is "without the rule, the old data ends on top" "$(on_lun "$BLOCK")" 1
lab_end
