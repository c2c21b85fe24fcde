#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: kernel-hosts
# A block device with ublk_deep = yes.
#
# Goal: data survives a killed plugin, and a page cache that fills a small host.  The quiet
# plugin frees its buffers.  Other I/O completes while the array holds a wipe of 3 TiB.

LAB_BACKEND=kernel KERNEL_UBLK=1 LAB_UBLK_DEEP=${LAB_UBLK_DEEP-1} LAB_SOCKET=both LAB_LUN_SIZE=4T
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$LAB_TOP/tests/array/san.sh"
LAB_HOSTS=(a)
LAB_WRAP=(prlimit --memlock=unlimited)
device=/dev/detour/$LAB_LUN data=$LAB_DIR/data

holds() { [[ $(array held "$1") == [1-9]* ]]; }

# shellcheck disable=SC2016 # the host expands it
plugin_kib() { in_host a sh -c 'grep -h RssAnon /proc/$(pgrep -ox nbdkit)/status' | tr -dc 0-9; }

is_small() { (($(plugin_kib) < 12 << 10)); }

head -c 64M /dev/urandom >"$data"
lab_up
start_proxy a
start_plugin a
expect_route a local 60000
lab_start device-a a "${LAB_WRAP[@]}" "$BUILD/detour-device" --driver ublk --socket "$(socket a)" \
    --config "$LAB_DIR/a/detour.conf" "$LAB_LUN"
check "the device appears" within 60000 in_host a test -b "$device"

array rule name=writes op=write hold=before >/dev/null
lab_start writer a sh -c "dd if=$data of=$device bs=64M iflag=fullblock oflag=direct && echo written"
check "more writes hang than there are buffers" within 60000 holds writes
lab_signal plugin-a-vm KILL
array forget writes >/dev/null
array release writes >/dev/null
kill_plugin a
start_plugin a
check "the next plugin completes them" within 120000 logged writer written
check "the LUN has the data" cmp -n 64M "$data" "$LAB_DIR/lun1"
check "the device returns it" in_host a sh -c "dd if=$device bs=64M count=1 iflag=direct | cmp - $data"
diag "after that load: $(plugin_kib) KiB"
[[ ${SANITIZE-} ]] || check "the quiet plugin has under 12 MiB of its own" within 20000 is_small
diag "quiet: $(plugin_kib) KiB"

check "128 MiB pass through a page cache of 48 MiB, of which 90 % may be dirty" in_host a sh -ec "
    cd /proc/sys/vm
    echo 90 >dirty_ratio; echo 80 >dirty_background_ratio; echo 3 >drop_caches
    mount --mkdir -t tmpfs -o size=100% hog /run/hog
    fallocate -l \$((\$(grep MemAvailable /proc/meminfo | tr -dc 0-9) - 48 * 1024))K /run/hog/memory
    cat $data $data | timeout 120 dd of=$device bs=1M iflag=fullblock seek=64 conv=fsync
    umount /run/hog"
check "the LUN has both copies" cmp -n 128M -i 0:64M "$LAB_DIR/lun1" "$LAB_DIR/lun1"
is "no process was killed" "$(grep -a 'Out of memory' "$LAB_DIR/log/kernel-a")" ""

array rule name=zeroes op=same do=no status=good hold=before >/dev/null
lab_start wipe a blkdiscard --force --zeroout --offset 1G --length 3T "$device"
check "a wipe has begun" within 60000 holds zeroes
lab_start other a sh -c "dd if=$data of=$device bs=4k count=64 oflag=direct,dsync && echo written"
check "other writes complete meanwhile" within 20000 logged other written
lab_signal device-a KILL
lab_kill device-a KILL
check "the device can be removed" in_host a "$BUILD/detour-device" --end --socket "$(socket a)" "$LAB_LUN"
array forget zeroes >/dev/null
array release zeroes >/dev/null
lab_end
