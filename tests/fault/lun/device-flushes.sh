#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: kernel-hosts
# The array gets a cache, and a VM's write on /dev/detour/NAME stays in it.  Only then does
# a host learn of the cache, while a process crashes or the route changes.
#
# Goal: the VM's next flush makes that write durable, or fails.  The control first sends
# the same flush with the device marked "write through", and nothing reaches the array.
# With KERNEL_UBLK=1 it is a ublk device.

LAB_BACKEND=kernel LAB_SOCKET=both LAB_LUN_SIZE=64M
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
# shellcheck source=tests/lib/release.sh
. "$LAB_LIB/release.sh"
release_needed
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$(dirname "$0")/../../array/san.sh"
LAB_HOSTS=(a b) LAB_START_MS=60000
LAB_LUN_CONFIG=$'failback_after = 1s\nswitch_limit = 0\nprobe_timeout = 3s\nio_timeout = 10s\nlink_timeout = 8s\nopen_timeout = 20s'
device=/dev/detour/$LAB_LUN driver=nbd block=0
[[ ! ${KERNEL_UBLK-} ]] || driver=ublk

start_device() {
    lab_start device-a a "$BUILD/detour-device" --config "$LAB_DIR/a/detour.conf" \
        --driver $driver --socket "$(socket a)" "$LAB_LUN"
}

rescan() {
    in_host "$1" sh -c 'echo 1 | tee /sys/block/sd*/device/rescan >/dev/null
        dmsetup table mpatha | dmsetup reload mpatha && dmsetup resume mpatha'
}

sees() { [[ $(field "$1" '(.luns[0] // .).lun_status.view.cache') == "$2" ]]; }
flush() { in_host a sync --data "$device"; }
is_durable() { [[ $(array durable $((block * 8))) == 41* ]]; }
mark() { in_host a sh -c "echo $1 >$flag"; }

restart_programs() {
    stop_plugin a && stop_proxy b
    start_proxy b && start_plugin a
    within 60000 route_is a local || lab_failed "a is not local"
}

# A program never forgets a cache that it has seen.
write_to_unknown_cache() {
    array set cached 1 off >/dev/null
    rescan a && rescan b
    restart_programs
    eventually sees plugin-a-vm none || lab_failed "a still knows of a cache"
    array set cached 1 on >/dev/null
    block=$((block + 1))
    in_host a sh -c "echo A | dd of=$device bs=4k seek=$block conv=sync,nocreat oflag=direct status=none" ||
        lab_failed "no write"
    ! is_durable || lab_failed "the write is not in the cache"
}

# is_dropped EVENT
is_dropped() {
    check "$1: the control's flush succeeds" flush
    check "$1: but the write is not durable" not is_durable
}

# control EVENT
control() {
    is "$1: detour has not marked the device" "$(in_host a cat "$flag")" "write back"
    mark "write through"
    is_dropped "$1"
    mark "write back"
}

# survives EVENT
survives() {
    check "$1: the flush succeeds" flush
    array lose cache >/dev/null
    is "$1: the write survives the loss of the cache" "$(on_lun $block)" 65
}

not() { ! "$@"; }
redirect() { ctl a redirect "$LAB_LUN" b && route_is a "redirected b"; }

lab_up
start_hosts
start_device
within 60000 in_host a test -b "$device" || lab_failed "no device"
flag=/sys/block/$(basename "$(in_host a readlink -f "$device")")/queue/write_cache
lab_start user a sh -c "exec 3<$device; exec sleep 900"

write_to_unknown_cache
rescan a
control "the host learns of the cache"
survives "the host learns of the cache"

write_to_unknown_cache
rescan b
check "only the peer knows of the cache" eventually sees proxy-b volatile
check "a is redirected" eventually redirect
control "the host is redirected"
survives "the host is redirected"
ctl a return "$LAB_LUN" >/dev/null

write_to_unknown_cache
# A change of the mark waits for the device's requests, and so for a plugin.
in_host a udevadm settle
mark "write through"
kill_plugin a
rescan a
is_dropped "the plugin crashes"
start_plugin a
mark "write back"
survives "the plugin crashes"

write_to_unknown_cache
lab_kill device-a KILL
rescan a
control "detour-device crashes"
survives "detour-device crashes"
start_device

write_to_unknown_cache
lab_kill device-a KILL
kill_plugin a
BUILD=$RELEASE_TREE/build start_plugin a
BUILD=$RELEASE_TREE/build start_device
rescan a
control "both crash, and the last release starts"
survives "both crash, and the last release starts"

# Last, because each later plugin would report the error again.
restart_programs
check "the device works again" flush
array rule op=35 count=1 sense=3/11/00 >/dev/null
is "another client's flush fails" "$(vm "h.flush()")" EIO
mark "write through"
check "the control's flush misses that error" flush
mark "write back"
check "the device's flush gets it" not flush
lab_end
