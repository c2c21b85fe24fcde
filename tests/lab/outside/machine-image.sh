# SPDX-License-Identifier: BSD-3-Clause
# The one initial ramdisk of all machines of the whole SAN, array and hosts.
# shellcheck shell=bash

# shellcheck source=tests/lab/outside/image.sh
. "$(dirname "${BASH_SOURCE[0]}")/image.sh"

IMAGE_CACHE=$GUEST_CACHE/machine
IMAGE_INSIDE=$IMAGE_TOP/tests/lab/machine
IMAGE_SOURCES=("${BASH_SOURCE[0]}")
IMAGE_PACKAGES+=(ocfs2-tools libcmap4 libcorosync-common4
    libdlm3 libqb100 sanlock libsanlock1 libsanlock-client1 lvm2-lockd)

# In every machine; then by what it is, or needs.
IMAGE_MODULES=(virtio_pci virtio_console virtio_net crc32c_intel
    crc32c_generic
    array:virtio_blk array:target_core_mod array:target_core_iblock
    array:iscsi_target_mod array:nf_tables array:nft_reject_ipv4
    host:sd_mod host:sg host:dm_multipath host:dm_round_robin
    host:dm_service_time host:scsi_dh_alua host:iscsi_tcp host:nbd
    ocfs2:ocfs2 ocfs2:ocfs2_stack_o2cb ocfs2:ocfs2_dlmfs
    ext4:ext4)
IMAGE_MODULES_IF_THERE=(host:ublk_drv)
IMAGE_TOOLS=(sbin/multipathd sbin/multipath bin/udevadm lib/udev/scsi_id
    bin/udevadm:lib/systemd/systemd-udevd sbin/dmsetup
    sbin/iscsid sbin/iscsiadm sbin/mkfs.ocfs2 sbin/mount.ocfs2
    sbin/fsck.ocfs2 sbin/ocfs2_hb_ctl sbin/sanlock
    sbin/lvm sbin/lvmlockd sbin/mke2fs:sbin/mkfs.ext4 sbin/e2fsck)
IMAGE_PROGRAMS=(nbdkit sg_persist sg_reset nft)
# For VMs inside of the hosts.
IMAGE_FILES=("$(command -v "$GUEST_QEMU")" /usr/share/seabios/bios-256k.bin
    /usr/share/qemu/{kvmvapic,multiboot_dma}.bin)
# Some releases have the translator as a module.
for file in /usr/lib/*/qemu/accel-tcg-x86_64.so; do
    [[ ! -e $file ]] || IMAGE_FILES+=("$file")
done
IMAGE_PLUGINS=()
# rules: with them left out, to show that a scenario finds what it looks for.
IMAGE_OURS=({,rules/}{nbdkit-detour-plugin.so,detour-proxy} detour-device
    detourctl tests/tools/ask tests/lab/small-vm)
