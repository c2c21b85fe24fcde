#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: root kernel-hosts idle
# The commands and the inventory of docs/libvirt.md, unchanged, on Proxmox VE nodes with systemd,
# dm-multipath and shared LVM.  open-iscsi has the settings of docs/san.md.
#
# Goal: every drill passes, and no guest sees an error.  The hosts run Debian: Proxmox
# VE's Perl modules are stand-ins, and /etc/pve is a shared directory.
# Timeline: each host has a verifying guest on a volume.  Install; validate; reserve;
# drill; h2 loses its paths and gets them back.

LAB_BACKEND=kernel KERNEL_UBLK=1 LAB_LUN_SIZE=64M PATIENCE_MS=120000
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
# shellcheck source=tests/lib/proxmox/servers.sh
. "$LAB_LIB/proxmox/servers.sh"

PAGES=("$LAB_TOP/docs/libvirt.md")

{ net_up && san_up && kernels_up && machine_boot admin; } || lab_failed "a host does not boot"
introduce "$(root_of admin)"
equip_admin "$(root_of admin)"
for h in "${CLUSTER[@]}"; do
    server_booted "$h" || lab_failed "$h does not boot"
    name_lun "$h" 1 vmstore
done
name_lun h1 2 scratch
remove_spare h2
remove_spare h3
guests_start

blocks "Describe the cluster" yaml >"$(root_of admin)/root/inventory.yml"
follow Install
check "the storage is protected" grep 'base detour-san:' "$LAB_DIR/pve/storage.cfg"
validate_array ''
remove_spare h1
for h in "${CLUSTER[@]}"; do
    check_fails "$h lacks the reservation" 'No reservation on vmstore' on "$h" "detourctl check"
    check "and nothing else" grep -x 'check: 0 problems, 1 warning' "$SAID"
done
follow "Reserve the LUN"
run_drills ''
for h in "${CLUSTER[@]}"; do
    check "$h reports no fault" eventually on "$h" "detourctl status"
done

black_hole h2
expect_route h2 "redirected *"
expect_io h2
heal_paths h2
expect_route h2 local
for h in "${CLUSTER[@]}"; do
    expect_no_error "$h"
done
LAB_HOSTS=(admin)
machines_off
lab_end
