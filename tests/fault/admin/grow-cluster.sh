#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: root kernel-hosts
# A LUN grows under load, and detourctl grow runs on another host.
#
# Goal: dm-multipath and the block device have the new size when the command returns,
# and the new space is usable after a failover.  A host that lags is named.

LAB_BACKEND=kernel LAB_LUN_SIZE=256M LAB_SOCKET=both PATIENCE_MS=90000 LAB_START_MS=90000
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$LAB_TOP/tests/array/san.sh"
LAB_HOSTS=(a b) LAB_REGION=4 LAB_LUN_CONFIG='' DEVICE=/dev/detour/$LAB_LUN
has_kernel() { [[ $1 == a ]]; }
LAB_DEVICE["b"]=$(LAB_BACKEND=iscsi lun_device 1)
lab_up

grow() { in_host b "$BUILD/detourctl" --config "$LAB_DIR/b/detour.conf" grow "$LAB_LUN" "$@"; }
mib() { echo $(($(in_host a blockdev --getsize64 "$1") >> 20)); }

array rule name=small op=9e data=0:000000000003ffff >/dev/null # READ CAPACITY: 128 MiB
in_host a sh -c 'echo 1 | tee /sys/block/sd*/device/rescan; multipathd resize map mpatha' >/dev/null
start_hosts
lab_start device a "$BUILD/detour-device" --config "$LAB_DIR/a/detour.conf" --socket "$(socket a)" "$LAB_LUN"
eventually in_host a test -b "$DEVICE" || lab_failed "no block device"
is "too early, the command shows the old size" "$(grow --wait 2m)" "$LAB_LUN: 128 MiB on all hosts (they had this size already)"

array forget small >/dev/null
stop_proxy b
check_fails "a host that does not answer is named" '^b: no answer' grow
is "and no other host has grown" "$(mib "$KERNEL_DEVICE")" 128
start_proxy b
eventually proxy_is b serving

load_start a --depth 1 --rate 100
multipathd=$(in_host a cat /run/multipathd.pid)
in_host a sh -c "kill -STOP $multipathd"
check_fails "a host that lags is named" '^a: the rescan has not completed' grow --wait 1s
in_host a sh -c "kill -CONT $multipathd"
check "the command succeeds" grow
is "multipath and the block device have grown" "$(mib "$KERNEL_DEVICE") $(mib "$DEVICE")" "256 256"

eventually peers_serve a
black_hole a
expect_route a "redirected b"
check "the last block is written through the peer" in_host a sh -c \
    "echo grown | dd of=$DEVICE bs=4k seek=65535 conv=sync,fsync oflag=direct"
is "and is on the LUN" "$(tail -c 4096 "$LAB_DIR/lun1" | head -n 1)" grown
expect_no_error a
lab_kill device KILL
lab_end
