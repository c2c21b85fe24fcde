# SPDX-License-Identifier: BSD-3-Clause
# /dev/detour/NAME with a file system on it, while what serves it comes and goes.
# shellcheck shell=bash
#
# Goal: a file system is written while its host loses its paths and gets them back,
# its plugin is killed, and is ended as for an upgrade, on own paths and on a detour.
# No I/O error in the kernel's log, every file holds what was written, fsck finds
# nothing.  A device that is in use stays until its last user has gone; one that
# has grown says so.

# shellcheck source=tests/lab/inside/guest.sh
. "$(dirname "$0")/guest.sh"
lab_enter "$@"
# shellcheck source=tests/lab/inside/disk.sh
. "$(dirname "$0")/disk.sh"
mkdir -p "$MNT"

# What goes wrong on the way out must not hold the next scenario up.
leave_device() {
    heal_everything
    touch "$LAB_DIR/stop"
    device_leave
}

# files_write - one file after the other, synced, its checksum noted, until the
# file "stop" is there.  The pause is for the processor, which has to emulate
# every byte: what the route does takes seconds, and a few files in each will do.
files_write() {
    local i=0
    while [[ ! -e $LAB_DIR/stop ]]; do
        i=$((i % 20 + 1))
        dd if=/dev/urandom of="$MNT/$i" bs=16k count=8 conv=fsync \
            2>>"$LAB_DIR/log/files" || return 1
        sed -i "/ $i\$/d" "$LAB_DIR/sums"
        (cd "$MNT" && md5sum "$i") >>"$LAB_DIR/sums"
        echo "$i" >>"$LAB_DIR/written"
        nap 50
    done
}

# written_more - a condition: three more files than count.
written_more() {
    (($(wc -l <"$LAB_DIR/written") >= count + 3))
}

expect_files() {
    count=$(wc -l <"$LAB_DIR/written")
    check "files go on being written: $1" within 20000 written_more
}

# sectors_are N - of $small; without a process, for it is asked often.
sectors_are() {
    local n
    read -r n <"/sys/block/$small/size" && ((n == $1))
}

# Any server will do for the nbd driver: the size is nbdkit's word.
expect_growth() {
    truncate -s 8M /run/lab/small
    lab_start small a nbdkit -f -U /run/lab/small.nbd file /run/lab/small
    device_start small /run/lab/small.nbd
    check "a second device" within 10000 device_is /dev/detour/small
    small=$(basename "$(readlink -f /dev/detour/small)")
    is "of 8 MiB" "$(cat "/sys/block/$small/size")" 16384
    truncate -s 12M /run/lab/small
    check "it has grown" within 40000 sectors_are 24576
    check "what is new can be written" qemu-io -n -f raw -c "write -P 7 11M 4k" \
        /dev/detour/small
    lab_kill device-small TERM
}

lab_up
trap leave_device EXIT
start_hosts
: >"$LAB_DIR/sums" && : >"$LAB_DIR/written"
dmesg -c >/dev/null
device_up
node=$(basename "$(readlink -f $DEVICE)")
is "the kernel looks for a dead plugin each second" \
    "$(cat "/sys/block/$node/queue/io_timeout")" 1000
check "ext4" mkfs.ext4 -q -F -U 0d1e7a5e-0000-4000-8000-000000000001 \
    $DEVICE 32M
check "udev finds it by its UUID" within 5000 \
    device_is /dev/disk/by-uuid/0d1e7a5e-0000-4000-8000-000000000001
check "mounted" mount -t ext4 $DEVICE "$MNT"
files_write &
writer=$!
expect_files "local"

kill_plugin a
start_plugin a
expect_files "the plugin was killed and is there again"

cut_paths a
expect_route a "redirected *" 10000
expect_files "redirected"
lab_kill plugin-a-vm TERM
start_plugin a
expect_files "the plugin was ended and started, redirected"
heal_paths a
expect_route a local 20000
expect_files "home again"

lab_kill device-vmstore TERM
check "in use it stays when detour-device has ended" device_is $DEVICE
expect_files "without detour-device"
device_start vmstore "$(socket a)"
kill_plugin a
start_plugin a
expect_files "another detour-device has found it, and the next plugin"
is "it is the same" "$(readlink -f $DEVICE)" "/dev/$node"

touch "$LAB_DIR/stop"
wait $writer
is "the writer saw no error" "$?" 0
check "unmounted" umount "$MNT"
check "mounted again" mount -t ext4 $DEVICE "$MNT"
(cd "$MNT" && md5sum -c "$LAB_DIR/sums") >"$LAB_DIR/log/sums" 2>&1
is "every file holds what was written" "$?" 0
check "unmounted at the end" umount "$MNT"
check "fsck finds nothing" e2fsck -fn $DEVICE
is "no error in the kernel's log" "$(trouble $DEVICE)" ""
lab_kill device-vmstore TERM
check "not in use it goes" within 5000 test ! -e $DEVICE
[[ $LAB_DRIVER != nbd ]] || expect_growth
lab_end
