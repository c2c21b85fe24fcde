# SPDX-License-Identifier: BSD-3-Clause
# The made-up host of tests/lib/sysroot.sh on which detourctl check has stored its files.
# shellcheck shell=bash

# check_host - its initramfs is a day newer than LVM's filter.
check_host() {
    sysroot_new
    detour_device nbd1000
    put /etc/lvm/lvm.conf 'devices { global_filter = [ "r|^/dev/mapper/vmstore|" ] }'
    put /usr/share/initramfs-tools/hooks/lvm2 ""
    put /usr/sbin/update-initramfs ""
    put /proc/sys/kernel/osrelease 6.1.0
    put /boot/initrd.img-6.1.0 ""
    touch -d 2020-01-01Z "$ROOT/etc/lvm/lvm.conf"
    touch -d 2020-01-02Z "$ROOT/boot/initrd.img-6.1.0"
    printf '%s\n' '[cluster]' name=c number=1 '[host h1]' number=1 address=127.0.0.1 \
        '[self]' "rundir=$DIR" "statedir=$DIR" '[lun vmstore]' device=/dev/mapper/vmstore >"$DIR/conf"
}

host_ctl() { "$BUILD/detourctl" --config "$DIR/conf" --sysroot "$ROOT" "$@"; }
