#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: kernel-hosts
# Host a changes its device between iscsi:// and dm-multipath.  Host b keeps iscsi://.
#
# Goal: an orderly change costs no LUN RESET, and the host is then fenced as its new device
# requires.  A write that a killed plugin has left in the array does not outlive a change.

LAB_BACKEND=kernel
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$LAB_TOP/tests/array/san.sh"
# shellcheck source=tests/lib/slow-aborts.sh
. "$LAB_LIB/slow-aborts.sh"
URL=$(LAB_BACKEND=iscsi lun_device 1)
LAB_DEVICE=([a]=$URL [b]=$URL)

has_kernel() { [[ $1 == a ]]; }
resets() { array log | grep -c 'task done'; }
is_ready() { route_is "$1" local && paths_are "$1" 'good good' && peers_serve "$1"; }

await_hosts() {
    local host
    for host in a b; do await "$host is ready" is_ready $host; done
}

# change_to DEVICE
change_to() {
    ! running plugin-a-vm || stop_plugin a >/dev/null
    stop_proxy a >/dev/null
    LAB_DEVICE[a]=$1
    host_config a
    start_proxy a
    start_plugin a
    await_hosts
}

# overwrites SITUATION - and then the array executes the write that it holds.
overwrites() {
    is "$1: the VM writes" "$(VM_HOST=a vm "$(writes 2 "$BLOCK"); h.flush()")" ok
    array release >/dev/null
    newer_data_stays "$1"
}

lab_up
array set tas on >/dev/null
start_hosts

change_to "$KERNEL_DEVICE"
is "a's sessions have left no key" "$(array keys | grep -c '^de7004d001[c-f]')" 0
hold_write a a
black_hole a
wait "$FIRST_WRITER"
overwrites "a failover from dm-multipath"
heal_paths a
await_hosts
change_to "$URL"
is "two changes and that failover have cost no reset" "$(resets)" 0

hold_write a a
kill_plugin a
change_to "$KERNEL_DEVICE"
overwrites "a crash over iscsi://"

hold_write a a
kill_plugin a
change_to "$URL"
overwrites "a crash on dm-multipath"
lab_end
