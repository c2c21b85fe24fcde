#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: kernel-hosts
# tgt's disk holds a write of host a, whose connection is then reset.  tgt accepts the new
# login at once, and Linux repeats the write.
#
# Goal: a does not answer that write while tgt has its first copy.
# Timeline: open-iscsi logs in again after 2 s, before Linux would give the path up.

LAB_BACKEND=kernel LAB_FAST_IO_FAIL=10
# shellcheck source=tests/lib/ghost.sh
. "$(dirname "$0")/../../lib/ghost.sh"
lab_enter "$@"
LAB_HOSTS=(a b) LAB_LUN_CONFIG='' LAB_START_MS=120000

# The number of the path whose disk has a write in flight.
busy_path() {
    # shellcheck disable=SC2016 # for the host's shell
    in_host a sh -c 'for d in /sys/block/sd*; do
        grep -q " 0$" $d/inflight || cat $d/device/../../connection*/iscsi_connection/*/persistent_address
    done' | grep -qFx "$(address san san1)" && echo 1 || echo 2
}

# log_in_again PATIENCE_MS - the VM writes O, which tgt holds, and then N.  tgt executes the
# first copy once N is answered, or if O is not answered within that time.
log_in_again() {
    local path
    GHOST_NO=$((GHOST_NO + 1)) GHOST_AT=$((GHOST_AT + GHOST_STEP))
    within 90000 route_is a local && vm_open a && vm a write first 0 F && answered a first 60000 || return
    hold old at=medium "offset=$GHOST_AT" count=4096 max=1
    vm a write old 0 O
    caught old || return
    path=$(busy_path)
    reset_path a "$path"
    heal_path a "$path"
    within "$1" vm_answer a old || release old
    answered a old 120000 && vm a write new 0 N && answered a new 60000 && release old
}

block_has() { [[ $(dd if="$LAB_DIR/lun1" bs=1 skip="$GHOST_AT" count=1 status=none) == "$1" ]]; }

san_that_holds
lab_up
start_hosts
within 60000 none_pending || lab_failed "the LUN is not reserved"
log_in_again 10000 || lab_failed "$GHOST_WHY"
within 1000 block_has O
check "the newer data stays" block_has N

vm_close a
stop_plugin a >/dev/null
DETOUR_LEAVE_OUT=tgt-login BUILD=$BUILD/rules start_plugin a
log_in_again 60000 || lab_failed "$GHOST_WHY"
check "without the rule, the old data ends on top" eventually block_has O
lab_end
