#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: root kernel-hosts lvm
# init and check, with real LVM on dm-multipath and the nbd driver.
#
# Goal: an empty LUN becomes a physical volume only through detour's device.  init
# refuses if LVM would lose that volume, and check names a snapshot of it, and a
# LUN in its group that detour does not serve.

LAB_BACKEND=kernel LAB_LUN_SIZE=64M LAB_SOCKET=both PATIENCE_MS=90000 LAB_START_MS=90000
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$LAB_TOP/tests/array/san.sh"
LAB_HOSTS=(a) LAB_LUN_CONFIG='' DEVICE=/dev/detour/$LAB_LUN

# LVM may be only unpacked, and init looks for it in /usr/sbin.
mkdir /run/sbin
[[ -e /usr/sbin/lvm ]] || ln -s "$(command -v lvm)" /run/sbin
mount -t overlay sbin -o lowerdir=/run/sbin:/usr/sbin /usr/sbin || skip_all "no overlay file system"
lab_up

on() { in_host a sh -ec "export LVM_SUPPRESS_FD_WARNINGS=1; $1"; }
detourctl() { on "$BUILD/detourctl --config $LAB_DIR/a/detour.conf $*"; }

on "mkdir /etc/lvm; ln -s dm-0 /dev/lun
    echo 'devices { global_filter = [ \"r|/dev/nbd.*|\", \"r|/dev/sd|\" ] }' >/etc/lvm/lvm.conf"
LAB_DEVICE["a"]=/dev/lun
host_config a
start_plugin a
lab_start device a "$BUILD/detour-device" --config "$LAB_DIR/a/detour.conf" --socket "$(socket a)" "$LAB_LUN"
eventually in_host a test -b "$DEVICE" || lab_failed "no block device"

check "init on an empty LUN" detourctl init --yes
check_fails "LVM rejects the multipath device" filter on "lvm vgcreate san $KERNEL_DEVICE"
check "lists detour's, which detour-proxmox extend relies on" on "lvm pvs --all | grep $DEVICE"
check "and takes it" on "lvm vgcreate san $DEVICE"

check "init --undo" detourctl init --undo --yes
on "mv $DEVICE /dev/link"
check_fails "init asks LVM whether it would find the volume" 'LVM would not find the physical volume' \
    detourctl init --yes
on "mv /dev/link $DEVICE"
check "init on a physical volume" detourctl init --yes
check "the udev rules have LVM's UUID" on \
    "grep -F \$(lvm pvs --noheadings -o pv_uuid) /etc/udev/rules.d/68-detour-lvm.rules"

dd "if=$LAB_DIR/lun1" "of=$LAB_DIR/lun2" bs=1M count=2 conv=notrunc status=none
on 'echo 0 0 2 | tee /sys/class/scsi_host/*/scan' >/dev/null
eventually in_host a test -b /dev/mapper/mpathb || lab_failed "no snapshot"
check_fails "check names the snapshot" 'mpathb \(WWID [0-9a-f]+\) has the same LVM physical volume UUID' detourctl --json check

on "dd if=/dev/zero of=/dev/mapper/mpathb bs=1M count=2 oflag=direct status=none; lvm vgextend san /dev/mapper/mpathb" >&2
# saved [VARIABLE=VALUE] - the names of LVM's findings after a periodic check.
saved() {
    on "${1-} $BUILD/detourctl --config $LAB_DIR/a/detour.conf check --save"
    detourctl status | grep -oE 'plain-lun-mpathb|lvm-unchecked' | sort | xargs
}
is "status reports a LUN without detour in the group" "$(saved)" plain-lun-mpathb
on "mkdir /run/broken; ln -s /bin/false /run/broken/lvm"
is "also while LVM fails" "$(saved PATH=/run/broken:/usr/bin)" "lvm-unchecked plain-lun-mpathb"
on "lvm vgreduce san /dev/mapper/mpathb" >&2
is "until it has left the group" "$(saved)" ""
lab_kill device KILL
lab_end
