# SPDX-License-Identifier: BSD-3-Clause
# A host of the lab that is a machine of its own: Debian with its systemd on a
# kernel that has block devices, in QEMU, on the host's cables.
# shellcheck shell=bash disable=SC2034 # what machines.sh reads
#
# The disk is made once, in build/debian; what a run changes there is its own.  Our
# programs, a configuration, and what obeys orders (tests/lab/machine/obey) are
# unpacked over it at each boot, from a second disk that is an archive.

# shellcheck source=tests/lib/machines.sh
. "$LAB_LIB/machines.sh"
# shellcheck source=tests/lib/guest.sh
. "$LAB_LIB/guest.sh"
# shellcheck source=tests/lab/outside/machines.sh
. "$LAB_TOP/tests/lab/outside/machines.sh"

DEBIAN_DISK=$MACHINE_CACHE/disk
DEBIAN_MEMORY=512 # MiB
DEBIAN_CLOCK=     # the time at each boot, for date(1); by default the lab's
DEBIAN_CABLES=(san1 san2 net1 net2)

# debian_possible - or why not, on standard output.
debian_possible() {
    ((EUID == 0)) || { echo "such a machine needs root" && return 1; }
    command -v debootstrap >/dev/null ||
        { echo "debootstrap is not installed" && return 1; }
    guest_possible || return 1
    machine_prepare debian_disk
}

debian_kernel() {
    strings "$GUEST_VMLINUX" | sed -n 's/^Linux version \([^ ]*\) .*/\1/p;T;q'
}

# debian_disk - bare Debian, what detour needs to run, the guests' kernel modules.
debian_disk() {
    local root=$MACHINE_CACHE/disk.root modules
    [[ ! $DEBIAN_DISK -nt $GUEST_VMLINUX || ! $DEBIAN_DISK -nt $LAB_TOP/deploy/install-deps ]] ||
        return 0
    rm -rf "$root" && cp -a "$MACHINE_CACHE/root" "$root" || return 1
    modules=$root/lib/modules/$(debian_kernel)
    { cp "$LAB_TOP/deploy/install-deps" "$root/root" &&
        ln -sf /proc/self/fd "$root/dev/" &&
        machine_chroot "$root" /root/install-deps run &&
        machine_chroot "$root" apt-get --yes --no-install-recommends install kmod e2fsprogs &&
        mkdir -p "${modules%/*}" "$root/var/log/journal" &&
        cp -r "$GUEST_MODULES" "$modules" &&
        chroot "$root" depmod "${modules##*/}" &&
        rm -rf "$root"/packages "$root"/var/{cache/apt,lib/apt/lists}/* &&
        systemctl --root="$root" enable systemd-networkd &&
        truncate -s 4G "$DEBIAN_DISK.new" &&
        mke2fs -q -t ext4 -d "$root" "$DEBIAN_DISK.new"; } || return 1
    rm -rf "$root"
    mv "$DEBIAN_DISK.new" "$DEBIAN_DISK"
}

# debian_with_lvm - from now on the disk also has open-iscsi, multipath-tools and LVM.
debian_with_lvm() {
    machines_with lvm lvm2 multipath-tools open-iscsi && DEBIAN_DISK=$MACHINE_CACHE/disk
}

# debian_with_libvirt - the same, with libvirt, sshd, Ansible, and Perl for detour-proxmox.
debian_with_libvirt() {
    machines_with lvm-libvirt lvm2 multipath-tools open-iscsi libvirt-daemon-system \
        libvirt-clients qemu-system-x86 openssh-server iproute2 python3 ansible-core perl &&
        DEBIAN_DISK=$MACHINE_CACHE/disk DEBIAN_MEMORY=1024
}

# debian_install HOST - our programs, before debian_disks.
debian_install() {
    env -u MAKEFLAGS -u LD_PRELOAD make -s -C "$LAB_TOP" install BUILD="$BUILD" \
        DESTDIR="$LAB_DIR/machine-$1/root" PREFIX=/usr
}

# debian_new HOST - its disk, cables and configuration; it has no power yet.
debian_new() {
    local n
    for n in "${DEBIAN_CABLES[@]}"; do
        { ip tuntap add dev "$1-$n" mode tap &&
            ip link set "$1-$n" master "$n" up; } || return 1
    done
    machine_config "$1" && debian_install "$1" && debian_disks "$1" && machine_new "$1"
}

# debian_disks HOST - both disks.  The second gets $LAB_DIR/machine-HOST/root too.
debian_disks() {
    local host=$1 root=$LAB_DIR/machine-$1/root n card=0
    local units=$root/etc/systemd/system
    mkdir -p "$root/lab" "$root/etc/systemd/network" "$units/multi-user.target.wants"
    for n in "${DEBIAN_CABLES[@]}"; do
        printf '[Match]\nName=eth%d\n[Network]\nAddress=%s/24\nLinkLocalAddressing=no\n' $card \
            "$(address "$host" "$n")" >"$root/etc/systemd/network/$n.network"
        card=$((card + 1))
    done
    echo "$host" >"$root/etc/hostname"
    cp "$LAB_TOP/tests/lab/machine/obey" "$root/lab"
    # The port's node appears before it can be opened.
    printf '[Service]\nExecStart=/lab/obey\nRestart=on-failure\nRestartSec=1\n' >"$units/lab.service"
    ln -s ../lab.service "$units/multi-user.target.wants/"
    # A getty that stops hangs up the console, and can leave journald blocked on it.
    ln -s /dev/null "$units/serial-getty@.service"
    tar -C "$root" -cf "$LAB_DIR/machine-$host/over" . &&
        qemu-img create -q -f qcow2 -F raw -b "$DEBIAN_DISK" \
            "$LAB_DIR/machine-$host/disk"
}

# debian_image - its first minute: what is on the second disk, over the first.
debian_image() {
    MACHINE_IMAGE=$LAB_DIR/debian.cpio
    cat >"$LAB_DIR/debian-init" <<'END'
#!/bin/sh
mount -t proc proc /proc
mount -t devtmpfs dev /dev
for m in $(cat /modules/order); do
    insmod "/modules/$m"
done
mount -t ext4 /dev/vda /mnt && tar xf /dev/vdb -C /mnt
umount /proc
exec switch_root /mnt /sbin/init
END
    guest_initramfs "$MACHINE_IMAGE" "$LAB_DIR/debian-init" -m virtio_pci \
        -m virtio_blk -m crc32c_generic -m ext4
}

# debian_on HOST - nobody waits.
debian_on() {
    local host=$1 dir=$LAB_DIR/machine-$1 n options=()
    [[ $MACHINE_IMAGE ]] || debian_image || return 1
    [[ ! $DEBIAN_CLOCK ]] || options=(-rtc "base=$(date --utc --date="$DEBIAN_CLOCK" +%FT%T)")
    for n in "${DEBIAN_CABLES[@]}"; do
        options+=(-netdev "tap,id=$n,ifname=$host-$n,script=no,downscript=no"
            -device "virtio-net-pci,netdev=$n,romfile=,mac=$(
                printf '52:54:00:78:%02x:%02x' ${#options[@]} \
                    "$(host_number "$host")"
            )")
    done
    machine_on "$host" "$DEBIAN_MEMORY" "systemd.journald.forward_to_console=1" \
        -drive "file=$dir/disk,format=qcow2,if=virtio" \
        -drive "file=$dir/over,format=raw,if=virtio" "${options[@]}"
}
