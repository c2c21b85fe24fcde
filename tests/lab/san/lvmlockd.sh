# SPDX-License-Identifier: BSD-3-Clause
# A shared volume group on /dev/detour/vmstore: lvmlockd, with sanlock's own times.
# shellcheck shell=bash disable=SC2034 # what the lab reads
#
# Goal: a host keeps its volume, and its lock on it, through all its troubles; the
# other one gets the volume only when it was given up, and finds every file right.
#
# Timeline: a and b join, make a volume each and write; a has its troubles
# (outside/device.sh), and after each changes the group, which takes a lease.

# shellcheck source=tests/lab/outside/device.sh
. "$LAB_TOP/tests/lab/outside/device.sh"
# shellcheck source=tests/lab/outside/lvm.sh
. "$LAB_TOP/tests/lab/outside/lvm.sh"

MACHINE_LIMIT=120000 # to join a lockspace takes 20 s and more

expect_locks() {
    expect_files "$1"
    check "a changes the group: $1" machine_sh a "lvm vgchange --addtag t$TAP_DONE vg"
    check "b is refused a's volume: $1" \
        machine_sh b "lvm lvchange -ay vg/a 2>&1 | grep 'locked by other host'"
}

leave() {
    device_leave "umount $MNT/*; dmsetup remove_all --force"
}

story_up
trap leave EXIT
start_hosts
for h in "${NODES[@]}"; do
    lvm_up "$h" "global { use_lvmlockd = 1 }" "local { host_id = $(host_number "$h") }"
    lab_start "sanlock-$h" "$h" sanlock daemon -D -w 0 -U root -G root
    lab_start "lvmlockd-$h" "$h" lvmlockd --foreground --gl-type sanlock
    must "$h: sanlock and lvmlockd run" within 20000 machine_sh "$h" \
        "sanlock client status && test -S /run/lvm/lvmlockd.socket"
done
must "a makes a shared volume group" machine_sh a "lvm vgcreate -y --shared vg $DEVICE"
must "b joins it" machine_sh b "lvm vgchange --lockstart"
both "a volume of its own" "lvm lvcreate -y -n @ -L 40M vg"
volumes vg
files_begin
troubles expect_locks
files_end

both "it lets go of it" "umount $MNT/@ && lvm lvchange -an vg/@"
must "b gets a's volume, where fsck finds nothing" machine_sh b \
    "lvm lvchange -ay vg/a && e2fsck -fn /dev/vg/a && mkdir -p $MNT/a &&
    mount -t ext4 /dev/vg/a $MNT/a"
check "b finds every file of a right" checked a b
machine_sh b "umount $MNT/a && lvm lvchange -an vg/a"
both "it leaves the group" "lvm vgchange --lockstop"
machine_sh a "dd if=/dev/zero of=$DEVICE bs=64k count=1 conv=fsync" >/dev/null
for h in "${NODES[@]}"; do
    lab_kill "lvmlockd-$h" KILL
    lab_kill "sanlock-$h" KILL
    is "$h: nothing in its kernel's log" "$(device_errors "$h")" ""
    device_down "$h"
done
story_end
