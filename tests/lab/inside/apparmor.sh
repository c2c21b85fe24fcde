# SPDX-License-Identifier: BSD-3-Clause
# The manual's disks in VMs that libvirt confines with AppArmor.
# shellcheck shell=bash disable=SC2034 # what the lab's words read
#
# Goal: with nothing but the shipped rule, a verifying VM on the socket and one on
# the block device run in enforce mode, through a failover and a failback.

# shellcheck source=tests/lab/inside/guest.sh
. "$(dirname "$0")/guest.sh"
lab_enter "$@"
# shellcheck source=tests/lab/inside/disk.sh
. "$(dirname "$0")/disk.sh"
# shellcheck source=tests/lib/libvirt.sh
. "$LAB_LIB/libvirt.sh"
LUN_MIB=16 LIBVIRT_SECURITY=apparmor

mount -t securityfs security /sys/kernel/security && tar -C / -xf /lab/profiles.tar
mkdir -p /etc/{libvirt,apparmor.d/local/abstractions} /var/{lib,log,cache} /run/detour
# libvirt before 9.6 does not read libvirt-qemu.d, but this file must exist.
touch /etc/apparmor.d/local/abstractions/libvirt-qemu
# libvirt uses AppArmor only if a profile has its name.
echo 'profile libvirtd {}' | apparmor_parser --replace --skip-cache ||
    lab_failed "the kernel takes no profile"

lab_up
trap device_leave EXIT
start_hosts
device_up
ln -s vm.fast "$LAB_RUN/a/vmstore.fast"
libvirt_start a "$LAB_RUN/a" /run/detour
within 60000 test -S "$(libvirt_dir a)/run/libvirt-sock" || lab_failed "libvirtd does not run"

# confined_vm NAME PATTERN - a VM with the manual's disk that matches
confined_vm() {
    local disk
    disk=$(libvirt_disk "$2" /lab/manual) || lab_failed "the manual has no such disk"
    # The profile lets QEMU run no wrapper, which only migrations need.
    libvirt_define "$disk" | sed "s|$LAB_DIR/qemu|/usr/bin/qemu-system-x86_64|" >"$LAB_DIR/vm.xml"
    rm -f "$(libvirt_dir a)/log/console"
    virsh_on a create "$LAB_DIR/vm.xml" >"$LAB_DIR/log/create" 2>&1 ||
        lab_failed "libvirt does not start the VM on $1"
    check "QEMU on $1 is confined" grep -x 'libvirt-.* (enforce)' \
        "/proc/$(cat "$(libvirt_dir a)/run/qemu/vm.pid")/attr/current"
    libvirt_expect_io "on $1"
    check "it may open no other file" grep 'Permission denied' <(virsh_on a \
        qemu-monitor-command vm --hmp 'drive_add 0 if=none,format=raw,file=/lab/manual')

    libvirt_cut_paths a
    expect_route a "redirected *" 20000
    libvirt_expect_io "on $1, after a failover"
    heal_paths a
    expect_route a local 60000
    libvirt_expect_io "on $1, after the failback"
    check "it is stopped" virsh_on a destroy vm
}

confined_vm "the socket" "socket=./run/detour/vmstore.fast"
confined_vm "the block device" "dev=.$DEVICE./"
is "AppArmor has denied nothing of detour's" \
    "$(dmesg | grep 'DENIED.*profile="libvirt-' | grep -E 'detour|/dev/(nbd|ublk)')" ""
lab_end
