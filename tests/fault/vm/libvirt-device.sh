#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: guest libvirtd virsh
# The manual's <disk type='block'> under real libvirt daemons.  The block device
# needs a guest's kernel, so libvirtd and QEMU run in there:
# tests/lab/inside/libvirt.sh.
top=$(realpath "$(dirname "$0")/../../..")
shopt -s nullglob
cat "$top"/{README.md,docs/*.md} >"${TMPDIR:-/tmp}/manual"
files=("${TMPDIR:-/tmp}/manual:/lab/manual" "$(command -v qemu-system-x86_64)"
    /usr/share/libvirt/{cpu_map,schemas}/*
    /usr/lib/*/{libvirt/connection-driver/libvirt_driver_qemu.so,qemu/accel-tcg-x86_64.so}
    /usr/share/seabios/bios-256k.bin /usr/share/qemu/{kvmvapic,multiboot_dma}.bin)
export LAB_SCENARIOS=${LAB_SCENARIOS:-libvirt} BOOT_MEMORY=1536 SCENARIO_SECONDS=1200 \
    LAB_PROGRAMS="libvirtd virsh qemu-img" LAB_OURS=tests/lab/small-vm \
    LAB_FILES="${files[*]} ${LAB_FILES-}"
exec bash "$top/tests/lab/one-guest.sh"
