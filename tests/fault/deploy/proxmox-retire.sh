#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: root kernel-hosts idle
# An array is replaced by the manual, under a verifying guest on each of three nodes.
#
# Goal: no write is lost, no command hangs, and status passes afterwards.
# Timeline: the storage is on vmstore.  extend validates the array of data.  retire refuses a volume that
# two nodes have open.  It is killed in each step, and repeated.  A rescan finds vmstore, which is then unmapped.

# pvmove needs dm-mirror, which only Debian's kernels have.
compgen -G "${LAB_LINUX-}/lib/modules/*/kernel/drivers/md/dm-mirror.ko" >/dev/null || LAB_LINUX=''
LAB_BACKEND=kernel LAB_LUN_SIZE=64M PATIENCE_MS=300000
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
# shellcheck source=tests/lib/proxmox/servers.sh
. "$LAB_LIB/proxmox/servers.sh"
LAB_HOSTS=("${CLUSTER[@]}") WWID=36de70c0000000000000000000000000 # and the LUN's number
KERNEL_DEVICE=/dev/mapper/vmstore PAGES=("$LAB_TOP/docs/proxmox.md")

# Nodes are slow, so they get their packages before they boot.  The alias is in Proxmox VE's own drop-in.
node_prepare() {
    printf '%s\n' 'multipaths {' 'multipath {' "wwid ${WWID}1" 'alias vmstore' 'no_path_retry queue' '}' '}' |
        install -D -m 644 /dev/stdin "$2/etc/multipath/conf.d/pve-aliases.conf"
    cp "$BUILD"/deb/*.deb "$2/srv"
    machine_chroot "$2" sh -c "dpkg --install /srv/*.deb"
}

# from_manual COMMAND - its arguments in the manual's procedure.
from_manual() {
    blocks "Replace an array" console | sed -n "s/^h1# detour-proxmox \($1 .*\)/\1/p" | sed "s/WWID/${WWID}2/"
}

# run_until REGEX ARGUMENTS - detour-proxmox on h1 is killed when it has printed that.
run_until() {
    step h1 ": >/run/said; detour-proxmox $2 --yes >/run/said 2>&1 &
        tail -f -s 0.2 --pid \$! -n +1 /run/said | grep -q '$1' || { cat /run/said; exit 1; }
        sleep 0.5; cat /run/said; kill -KILL \$!"
    diag "$(<"$SAID")"
}

cluster_up() {
    local h
    { net_up && san_up && kernels_up; } || lab_failed "a node does not boot"
    for h in "${CLUSTER[@]}"; do
        server_booted "$h" || lab_failed "$h does not boot"
        join_cluster "$h"
    done
    guests_start
    for h in h2 h3; do
        mkdir -p "$LAB_DIR/pve/nodes/$h/qemu-server"
        echo "scsi0: san:$h" >"$LAB_DIR/pve/nodes/$h/qemu-server/10${h#h}.conf"
    done
}

# The validation and the drills are the subject of proxmox-setup.sh.  Then the first result goes, as
# if the second LUN were on another model.
set_up_detour() {
    local h
    step h1 "printf 'DETOUR\ttest array\t1\tfit\t2026-12-30\n' >/var/lib/detour/arrays"
    run_until 'vmstore: reserved' "setup san"
    for h in "${CLUSTER[@]}"; do step "$h" "rm /var/lib/detour/arrays"; done
}

extends() {
    succeeds h1 "$(from_manual extend) --yes"
    check "it has validated the array" grep 'test array: fit' "$SAID"
    check "and h3 has the result" on h3 "grep -w fit /var/lib/detour/arrays"
}

# As after a boot, every volume is active on every node.
refuses() {
    local h
    for h in "${CLUSTER[@]}"; do step "$h" "vgchange -ay vg"; done
    step h1 "systemd-run -u reader sh -c 'exec sleep 999 </dev/vg/h2'"
    check_fails "retire refuses a volume that is open on two nodes" 'h2 is in use on h1 and h2' \
        on h1 "detour-proxmox $(from_manual retire) --yes"
    step h1 "systemctl stop reader"
}

killed_at() {
    run_until "$1" "$(from_manual retire)"
    guests_run
}

unmaps() {
    local h
    succeeds h1 "$(from_manual retire) --yes"
    is "the LUN has no key or reservation" "$(array keys 1)" ""
    for h in "${CLUSTER[@]}"; do
        is "$h has no device of it" "$(on "$h" "ls -d /dev/{mapper,detour}/vmstore /sys/bus/scsi/devices/*:1 2>/dev/null || :")" ""
    done
    step h2 "echo '- - 1' | tee /sys/class/scsi_host/*/scan; udevadm settle"
    eventually on h2 "sleep 1; test -b /dev/mapper/vmstore" || lab_failed "the rescan finds no LUN"
    array map 1 0 >/dev/null
    for h in "${CLUSTER[@]}"; do
        check "lvs does not hang on $h after the unmap" on "$h" "timeout -s KILL 60 lvs -o +devices vg"
    done
    succeeds h1 "$(from_manual retire) --yes"
    check_fails "which has removed what the rescan found" '' on h2 "ls /dev/mapper/vmstore"
}

ends_well() {
    local h
    check "the storage has only the new LUN" grep 'detour-luns data$' "$LAB_DIR/pve/storage.cfg"
    guests_run
    for h in "${CLUSTER[@]}"; do
        check "status passes on $h" eventually on "$h" "sleep 2; detourctl status"
        expect_no_error "$h"
    done
}

cluster_up
set_up_detour
extends
refuses
for line in 'h1 has moved' '] Update the storages' '] Stop serving' 'no keys are left' '] Remove the devices'; do
    killed_at "$line"
done
unmaps
ends_well
lab_end
