#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: kernel-hosts
# The block device is created on a write-protected LUN, and adopted by a second
# detour-device.  Then the LUN grows and becomes writable, and the plugin restarts.
#
# Goal: the device follows while it is in use.  With KERNEL_UBLK=1 it is a ublk
# device, which also has the LUN's request sizes.

LAB_BACKEND=kernel LAB_SOCKET=both LAB_LUN_SIZE=256M
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$(dirname "$0")/../../array/san.sh"
LAB_HOSTS=(a)
device=/dev/detour/$LAB_LUN driver=nbd
[[ ! ${KERNEL_UBLK-} ]] || driver=ublk

# reports DEVICE VALUES OPTION... - of blockdev.
reports() { [[ $(in_host a blockdev "${@:3}" "$1" | xargs) == "$2" ]]; }

# rescan READ-ONLY MIB - true when the multipath device has these values.
rescan() {
    in_host a sh -c 'echo 1 | tee /sys/block/sd*/device/rescan
        multipathd resize map mpatha; multipathd reload map mpatha'
    reports "$KERNEL_DEVICE" "$1 $(($2 << 20))" --getro --getsize64
}

start_device() {
    lab_start device-a a "$BUILD/detour-device" --config "$LAB_DIR/a/detour.conf" \
        --driver "$driver" --socket "$(socket a)" "$LAB_LUN"
}

write_block() {
    in_host a sh -c "echo A | dd of=$device bs=4k seek=$1 conv=sync,nocreat oflag=direct" &&
        [[ $(on_lun "$1") == 65 ]]
}

state_is() { [[ $(in_host a cat "$LAB_RUN/a/device-$LAB_LUN.json" | jq -r .state) == "$1" ]]; }

# pause NAME PROGRAM - a signal reaches the host later than the next command may.
pause() {
    lab_signal "$1" STOP
    eventually in_host a pgrep --runstates T -x "$2" || lab_failed "$1 does not stop"
}

can_grow() {
    [[ $driver == nbd ]] || printf '%s\n' 6.16 "$(in_host a uname -r)" | sort -VC
}

lab_up
# READ CAPACITY (16): half of the volume, and physical blocks of 4 KiB.
array rule name=small op=9e data=0:000000000003ffff000002000003 >/dev/null
array set readonly on >/dev/null
check "the LUN is small and write-protected" within 60000 rescan 1 128
start_proxy a
start_plugin a
expect_route a local 60000
start_device
check "the device is read-only" within 60000 reports "$device" 1 --getro
[[ $driver == nbd ]] || check "it has the physical block size" reports "$device" 4096 --getpbsz
lab_start user a sh -c "exec 3<$device; echo open; exec sleep 600"
check "it is in use" eventually logged user open
lab_signal device-a KILL
lab_kill device-a KILL
start_device

array forget small >/dev/null
array set readonly off >/dev/null
check "the LUN grows and becomes writable" within 60000 rescan 0 256
check "the adopted device can be written" within 60000 write_block 1
if can_grow; then
    check "it has grown" within 60000 reports "$device" $((256 << 20)) --getsize64
    check "its last block can be written" write_block 65535
else
    pass "it has grown # SKIP ublk cannot grow before Linux 6.16: set LAB_LINUX"
fi

pause device-a detour-device
stop_plugin a
start_plugin a
pause plugin-a-vm nbdkit
lab_signal device-a CONT
check "while a new plugin is silent, the device is reported as waiting" eventually state_is waiting
lab_signal plugin-a-vm CONT
check "then it serves again" within 60000 state_is serving
check "and can be written" write_block 2

fails() {
    in_host a "$BUILD/detourctl" --config "$LAB_DIR/a/detour.conf" status --json |
        jq -e 'any(.causes[]; .cause == "device" and .status == "fail")'
}
disks() { in_host a sh -c 'ls /sys/block | grep -E "ublkb|nbd1..."'; }
disable_io_uring() { in_host a sh -c "echo $1 >/proc/sys/kernel/io_uring_disabled"; }
before=$(disks)
if [[ $driver == ublk ]]; then
    disable_io_uring 2
    check "without io_uring the device is unattended" eventually state_is unattended
    check "and can be written" write_block 3
    lab_signal device-a KILL
    lab_kill device-a KILL
    driver=auto start_device
    check "a new detour-device names the setting" within 60000 logged device-a io_uring_disabled
    is "and creates no second device" "$(disks)" "$before"
    disable_io_uring 0
    check "it takes the device over later" within 60000 state_is serving
fi
pause device-a detour-device
stop_plugin a
start_plugin a
check "status fails if the new plugin does not get the device" eventually fails
lab_signal device-a CONT
check "until it does" write_block 4
lab_end
