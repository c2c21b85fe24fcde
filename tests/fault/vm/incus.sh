#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: root kernel-hosts mke2fs
# Debian 13's Incus runs a container on LVM on the block device, set up by the manual.
#
# Goal: the guest's numbered records are complete, with those that it writes while it stops.
# Timeline: a fails over to b, shuts down while redirected, and boots with its paths.

LAB_BACKEND=kernel KERNEL_UBLK=1 LAB_LUN_SIZE=1G PATIENCE_MS=${PATIENCE_MS:-300000} MACHINE_SUITE=trixie
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
# shellcheck source=tests/lib/servers.sh
. "$LAB_LIB/servers.sh"
SERVER_KIND=incus SERVER_ALSO=(incus-base e2fsprogs busybox-static) SERVER_MEMORY=1G
servers_enter "$@"
# shellcheck source=tests/array/san.sh
. "$LAB_TOP/tests/array/san.sh"
LAB_HOSTS=(a b) ARRAY_VOLUMES=1
LAB_LUN_CONFIG=$(printf '%s\n' {probe,standby}_interval=2s {probe,io,link}_timeout=8s \
    open_timeout=30s slow_factor=0 "driver=${DRIVER:-nbd}")
has_kernel() { [[ $1 == a ]]; }
LAB_DEVICE["b"]=$(LAB_BACKEND=iscsi lun_device 1)
SERVER_OPTIONS=(root=none "ubd1=$LAB_DIR/local-disk")

server_prepare() {
    local image=$LAB_DIR/image
    ln -s /dev/null "$2/etc/systemd/system/detour-check.timer" # saves CPU time
    # User-Mode Linux 6.12 frees the pages of an io_uring twice when incusd forks.
    printf '%s\n' '[Service]' SystemCallFilter=~io_uring_setup SystemCallErrorNumber=ENOSYS |
        install -D -m 644 /dev/stdin "$2/etc/systemd/system/incus.service.d/lab.conf"
    # Incus's database does not work on hostfs.
    mke2fs -qF -t ext4 "$LAB_DIR/local-disk" 512M
    echo '/dev/ubdb /var/lib/incus ext4 x-systemd.device-timeout=600' >>"$2/etc/fstab"
    mkdir -p "$image"/rootfs/{bin,sbin,dev,proc,sys,etc}
    cp "$2/usr/bin/busybox" "$image/rootfs/bin"
    printf '%s\n' "architecture: $(uname -m)" 'creation_date: 1' >"$image/metadata.yaml"
    install /dev/stdin "$image/rootfs/sbin/init" <<'END'
#!/bin/busybox sh
record() { echo "$1" >>/records && busybox sync /records || exit; busybox sleep 1; }
trap 'stopping=yes' PWR
record boot
until [ "$stopping" ]; do record $((n += 1)); done
for i in $(busybox seq 15); do record $((n += 1)); done
record off
END
    tar -czf "$2/root/image.tar.gz" -C "$image" metadata.yaml rootfs
}

# The manual's commands.  Nobody is there to confirm init's changes.
manual() {
    sed -n '/^## Incus/,/^## [^I]/s/^    //p' "$LAB_TOP/docs/attaching-vms.md" |
        sed "s/vmstore/$LAB_LUN/g; s/^detourctl init/& --yes/"
}

records() { server a "cat /proc/\$(pgrep -of '^/bin/busybox sh /sbin/init')/root/records"; }
has_more() { nap 2000 && (($(records | wc -l) > $1)); }
guest_writes() { check "$1" eventually has_more $(($(records 2>/dev/null | wc -l) + 3)); }

lab_up
server_booted a || lab_failed "a does not boot"
LAB_DEVICE["a"]=/dev/disk/by-id/dm-uuid-$(server a 'cat /sys/block/dm-0/dm/uuid')
machine_config a
server_forward a
start_proxy b
check "detour starts" server a "detourctl init --yes; multipathd reconfigure
    systemctl enable --now detour-proxy detour-plugin@$LAB_LUN detour-device@$LAB_LUN"
check "the manual's commands create a pool" server a "$(manual)"
check "a container starts" server a "incus storage set san volume.size=64MiB
    incus image import /root/image.tar.gz --alias guest; incus launch guest web1 --storage san </dev/null ||
    { incus info --show-log web1; false; }"
((TAP_FAILED == 0)) || lab_failed "the next steps depend on these"
guest_writes "it writes"

check "a peer stands by" eventually peers_serve a
black_hole a
expect_route a "redirected b"
guest_writes "the container writes without paths"
before=$(records | tail -n 1)
check "the host shuts down" server_shutdown a 400

{ power_on a && server_booted a; } || lab_failed "a does not boot again"
guest_writes "the container starts with the host"
check "on detour's device" server a "dmsetup deps -o devname san-containers_web1 | grep ${DRIVER:-nbd}"
last=$(records | grep -B 1 -x off | head -n 1)
check "it had stopped cleanly" test "${last:-0}" -ge $((before + 15))
is "no record is missing" "$(records | sed '/^off/q' | xargs)" "boot $(seq -s ' ' "${last:-0}") off"
is "its file system had no error and needed no recovery" \
    "$(grep -aE 'EXT4-fs.*(error|recovery)|Aborting journal' "$LAB_DIR/log/kernel-a")" ""
lab_end
