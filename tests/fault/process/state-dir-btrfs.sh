#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: root namespaces mkfs.btrfs
# The state directory is on btrfs, which cannot even overwrite a file when full.
#
# Goal: status warns, and the host still fails over and back.  Once the space that
# was set aside is gone too, the host blames its own disk.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$(dirname "$0")/../../array/san.sh"
LAB_HOSTS=(a b)
state=$LAB_DIR/a/state

cannot_overwrite() {
    local size
    for size in 1M 4k 4k; do
        dd if=/dev/zero "of=$state/junk" bs=$size oflag=append conv=notrunc
        sync -f "$state"
    done
    ! dd if=/dev/zero "of=$state/junk" bs=4k count=1 conv=notrunc,fsync
} 2>/dev/null

fill_up() {
    eventually cannot_overwrite || lab_failed "the file system does not fill up"
}

status_says() {
    [[ $(ctl a status 2>&1 | tr -s '\n ' ' ') == *"$1"* ]]
}

mkdir -p "$state"
truncate -s 128M "$LAB_DIR/btrfs"
mkfs.btrfs -q "$LAB_DIR/btrfs" >/dev/null || lab_failed "mkfs.btrfs fails"
mount -o loop "$LAB_DIR/btrfs" "$state" || skip_all "this kernel cannot mount btrfs"
trap 'umount -l "$state"; rm -rf "$LAB_DIR"' EXIT
lab_up
start_hosts
check "space is set aside" eventually test -s "$state/@ballast/15"
check "b stands by" eventually peer_serves a b
fill_up
check "status warns" eventually status_says "nearly full"
black_hole a
expect_route a "redirected b"
is "the VM writes" "$(vm "$(writes 1 1)") $(on_lun 1)" "ok 1"
fill_up
heal_paths a
expect_route a local

rm "$state"/@ballast/*
fill_up
rm -f "$state"/@ballast/*
fill_up
ctl a redirect disk >/dev/null 2>&1
check "status names the full disk" eventually status_says "No space left on device"
is "the peer is not blamed" "$(grep -c 'peer b: No space' "$LAB_DIR/log/plugin-a-vm")" 0
rm "$state/junk"
sync -f "$state"
check "space is set aside again" eventually test -s "$state/@ballast/15"
check "status passes again" eventually ctl a status
lab_end
