# SPDX-License-Identifier: BSD-3-Clause
# A volume group on /dev/detour/vmstore, active on two hosts: plain LVM.
# shellcheck shell=bash disable=SC2034 # what the lab reads
#
# Goal: with the filter of docs/attaching-vms.md LVM takes detour's device and never the
# map below.  Each host writes to a volume of its own, without an error.
#
# Timeline: a makes the volume group, b activates it too, both write; it is removed.

# shellcheck source=tests/lab/outside/device.sh
. "$LAB_TOP/tests/lab/outside/device.sh"
# shellcheck source=tests/lab/outside/lvm.sh
. "$LAB_TOP/tests/lab/outside/lvm.sh"

physical_volume() {
    machine_sh "$1" "readlink -f \$(lvm pvs --noheadings -o pv_name 2>/dev/null)"
}

leave() {
    device_leave "umount $MNT/*; dmsetup remove_all --force"
}

story_up
trap leave EXIT
start_hosts
for h in "${NODES[@]}"; do
    lvm_up "$h"
done

must "a makes a volume group" machine_sh a "lvm pvcreate -y $DEVICE &&
    lvm vgcreate plain $DEVICE && lvm lvcreate -y -n a -L 40M plain &&
    lvm lvcreate -y -n b -L 40M plain"
must "b activates it too" machine_sh b "lvm vgchange -ay plain"
for h in "${NODES[@]}"; do
    is "$h: its physical volume is detour's device" "$(physical_volume "$h")" \
        "$(machine_sh "$h" "readlink -f $DEVICE")"
done
volumes plain
files_begin
expect_files "plain LVM"
files_end
both "it lets go of it" "umount $MNT/@ && lvm vgchange -an plain"
must "a removes it" machine_sh a "lvm vgremove -y plain"

for h in "${NODES[@]}"; do
    is "$h: nothing in its kernel's log" "$(device_errors "$h")" ""
    device_down "$h"
done
story_end
