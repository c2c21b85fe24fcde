#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: kernel-hosts
# A host has 30 MiB of available memory, and loses its paths during 32 MiB of direct
# writes to a ublk device.  The plugin's memory is locked, as in its unit.
#
# Goal: it fails over, all data arrives, and no process is killed.  The control does
# the same on plain multipath, and gets its paths back.

LAB_BACKEND=kernel KERNEL_UBLK=1 LAB_SOCKET=both LAB_LUN_SIZE=256M LAB_CONTROL=plain
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$LAB_TOP/tests/array/san.sh"
LAB_HOSTS=(a b)
# shellcheck disable=SC2034 # the lab reads them
LAB_WRAP=(prlimit --memlock=unlimited) LAB_FAST_IO_FAIL=30
FREE_KIB=$(((30 + 32) << 10)) # with the direct writer's buffer

# start_writer HOST DEVICE - with the array holding its writes.
start_writer() {
    array rule "name=$1" "initiator=*:$1" op=write hold=before >/dev/null
    lab_start "writer-$1" "$1" sh -ec "
        mkdir /run/hog && mount -t tmpfs -o size=100% hog /run/hog
        echo 3 >/proc/sys/vm/drop_caches
        set -- \$(grep MemAvailable /proc/meminfo)
        fallocate -l \$((\$2 - $FREE_KIB))K /run/hog/memory
        sleep 2 # the plugin reads MemAvailable once a second
        dd if=$LAB_DIR/data of=$2 bs=32M iflag=fullblock oflag=direct conv=fsync,nocreat
        echo written"
    check "$1: writes hang" within 60000 holds_writes "$1"
    black_hole "$1"
    array forget "$1" >/dev/null
}

holds_writes() { [[ $(array held "$1") == [1-9]* ]]; }

# expect_written HOST LUN
expect_written() {
    check "$1: the writer ends" within 120000 logged "writer-$1" written
    check "$1: the LUN has the data" cmp -n 64M "$LAB_DIR/data" "$LAB_DIR/lun$2"
    is "$1: no process was killed" "$(grep -a 'Out of memory' "$LAB_DIR/log/kernel-$1")" ""
}

head -c 64M /dev/urandom >"$LAB_DIR/data"
lab_up

start_writer plain "$KERNEL_DEVICE"
nap 3000
array release plain >/dev/null
heal_paths plain
expect_written plain 2
kernel_off plain

start_hosts
lab_start device-a a "${LAB_WRAP[@]}" "$BUILD/detour-device" --config "$LAB_DIR/a/detour.conf" \
    --driver ublk --socket "$(socket a)" "$LAB_LUN"
check "the device appears" within 60000 in_host a test -b "/dev/detour/$LAB_LUN"
start_writer a "/dev/detour/$LAB_LUN"
expect_written a 1
in_host a rm /run/hog/memory
expect_route a "redirected b"
heal_paths a
lab_end
