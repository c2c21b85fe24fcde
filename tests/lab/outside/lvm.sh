# SPDX-License-Identifier: BSD-3-Clause
# LVM on /dev/detour/vmstore of two hosts, with a volume for each; after device.sh.
# shellcheck shell=bash

# lvm_up HOST [LINE...] - the device, and lvm.conf with the filter of docs/attaching-vms.md.
lvm_up() {
    device_up "$1"
    must "$1: modules" machine_sh "$1" "for m in \$(cat /modules/order.ext4); do
        insmod /modules/\$m 2>/dev/null; done; mkdir -p /run/lvm /etc/lvm;
        dmesg -c >/dev/null"
    printf '%s\n' "devices { global_filter = [ \"r|^${SAN_DEVICE}0|\" ] }" \
        "activation { monitoring = 0 }" "${@:2}" >"$LAB_DIR/lvm.conf"
    must "$1: lvm.conf" machine_put "$1" "$LAB_DIR/lvm.conf" /etc/lvm/lvm.conf
}

# both NAME COMMAND - a check on each node, whose name stands for @.
both() {
    local h
    for h in "${NODES[@]}"; do
        must "$h: $1" machine_sh "$h" "${2//@/$h}"
    done
}

# volumes GROUP - each node makes a file system on its own, and mounts it.
volumes() {
    both "a file system on its volume" "mkfs.ext4 -q -F /dev/$1/@ &&
        mkdir -p $MNT/@ && mount -t ext4 /dev/$1/@ $MNT/@"
}
