#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: kernel-hosts
# Linux removes the disk of one of two paths, as it does after dev_loss_tmo.
#
# Goal: plugin and proxy are degraded, also after a restart, until the path is
# back or the administrator accepts its loss.

LAB_BACKEND=kernel
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$(dirname "$0")/../../array/san.sh"
LAB_HOSTS=(a)
lab_up
start_proxy a
start_plugin a

# paths_are "STATE LISTED REMOVED"
paths_are() {
    local filter='.lun_status |
        "\(.verdict.state) \(.paths | length) \(.verdict.paths_removed // 0)"'
    [[ $(field plugin-a-vm "$filter") == "$1" &&
        $(field proxy-a ".luns[0] | $filter") == "$1" ]]
}

# shellcheck disable=SC2016 # the host's shell expands them
remove_disk() { in_host a sh -c 'set /sys/block/sd*; echo 1 >$2/device/delete'; }
# shellcheck disable=SC2016
scan() { in_host a sh -c 'for h in /sys/class/scsi_host/*; do echo 0 0 1 >$h/scan; done'; }

expect_route a local
check "both paths work" eventually paths_are "good 2 0"
remove_disk
check "a removed path degrades the host" eventually paths_are "degraded 1 1"
stop_plugin a
start_plugin a
check "a new plugin misses it too" eventually paths_are "degraded 1 1"
check_fails "status says what to do" accept-paths ctl a status
check "the administrator accepts one path" \
    in_host a "$BUILD/detourctl" --config "$LAB_DIR/a/detour.conf" accept-paths
check "the host is healthy" eventually paths_are "good 1 0"
scan
check "the path returns" eventually paths_are "good 2 0"
check "and is expected again" eventually grep -q '^2 ' "$LAB_DIR/a/state/disk@.paths"

# While udev waits, the removed disks stay in the map.  Signals stop and resume it, because
# the queue of udev 252 can stay stopped after udevadm control --start-exec-queue.
udevd=$(in_host a pgrep --oldest --exact systemd-udevd) || lab_failed "udev does not run"
in_host a kill -STOP "$udevd"
in_host a sh -c 'echo offline | tee /sys/block/sd*/device/state' >/dev/null
check "both paths fail" eventually paths_are "lost 2 0"
count=$(grep -c 'good after' "$LAB_DIR/log/plugin-a-vm")
in_host a sh -c 'echo 1 | tee /sys/block/sd*/device/delete' >/dev/null
check "their disks are removed" eventually paths_are "lost 0 0"
is "and neither was logged as good" "$(grep -c 'good after' "$LAB_DIR/log/plugin-a-vm")" "$count"
check "the map still lists them" in_host a sh -c 'ls /sys/block/dm-0/slaves | grep .'
in_host a kill -CONT "$udevd"
check "multipathd empties the map" eventually in_host a sh -c '! ls /sys/block/dm-0/slaves | grep .'
check_fails "check says that there is no path" 'cannot be read: no path' \
    in_host a "$BUILD/detourctl" --config "$LAB_DIR/a/detour.conf" check --json
lab_end
