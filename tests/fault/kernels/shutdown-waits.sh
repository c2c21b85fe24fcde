#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: kernel-hosts
# A host's shutdown begins while it has no route.  tests/fault/deploy/shutdown-keeps-disks.sh
# has the real systemd.
#
# Goal: the device stays while it has dirty pages, and they reach the LUN.  Without any, it
# is removed, so that the host can reboot.  With KERNEL_UBLK=1 it is a ublk device.

LAB_BACKEND=kernel LAB_SOCKET=both LAB_LUN_SIZE=64M
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$(dirname "$0")/../../array/san.sh"
LAB_HOSTS=(a) LAB_START_MS=60000
device=/dev/detour/$LAB_LUN driver=nbd
[[ ! ${KERNEL_UBLK-} ]] || driver=ublk

not() { ! "$@"; }

# shut_down - as detour-down.service and detour-hold.service do.
shut_down() {
    in_host a kill -USR1 "$(<"$LAB_DIR/device.pid")"
    lab_start "$1" a sh -c "$BUILD/detour-device --socket $(socket a) --sync $LAB_LUN; echo synced; exec sleep 900"
}

# start_device LOG
start_device() {
    # shellcheck disable=SC2016 # for that shell
    lab_start "$1" a sh -c 'echo $$ >"$0"; exec "$@"' "$LAB_DIR/device.pid" "$BUILD/detour-device" \
        --config "$LAB_DIR/a/detour.conf" --driver $driver --socket "$(socket a)" "$LAB_LUN"
    eventually in_host a grep -qs serving "$LAB_RUN/a/device-$LAB_LUN.json" || lab_failed "no device"
}

lab_up
start_proxy a
start_plugin a
start_device first
within 60000 in_host a test -b "$device" || lab_failed "no device"
lab_start user a sh -c "exec 3<$device; exec sleep 900"
in_host a udevadm settle

black_hole a
in_host a sh -c "echo W | dd of=$device bs=4k seek=7 conv=sync,nocreat status=none"
shut_down hold
check "the shutdown says why it waits" within 60000 logged first 'the shutdown waits for a route'
check "the device stays" not within 25000 logged first 'removed by force'
check "and the shutdown is held" not logged hold synced
heal_paths a
check "it goes on once a path is back" within 90000 logged hold synced
is "the cached write is on the LUN" "$(head -c $((7 * 4096 + 1)) "$LAB_DIR/lun1" | tail -c 1)" W

lab_kill first KILL
in_host a rm "$LAB_RUN/a/device-$LAB_LUN.json"
start_device second
black_hole a
shut_down clean
check "without unwritten data the shutdown is not held" eventually logged clean synced
check "and the device is removed" within 60000 logged second 'removed by force'
lab_end
