#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: deploy; needs: root namespaces multipath
# detour-proxmox extend on a made-up cluster.
set -u

# shellcheck source=tests/lib/proxmox/cluster.sh
. "$(dirname "$0")/../lib/proxmox/cluster.sh"
cluster_new n1 n2
cluster_save start
COMMAND=(extend san data=/dev/disk/by-id/dm-uuid-mpath-3600b)
sections() { cat "$CLUSTER"/n?/etc/detour/detour.conf | grep -cx '\[lun data]'; }

refuses "an unprotected storage" 'not protected'
cluster_set_up
refuses "a name that differs between nodes" 'same LUN on every node' extend san data=/dev/mapper/mpathb
rm "$CLUSTER/n2/dev/dm-4"
refuses "a node without the LUN" 'node n2: .*does not exist'
grep '^# Written by' "$TOP/deploy/ansible/roles/detour/templates/detour.conf.j2" >>"$CLUSTER/n1/etc/detour/detour.conf"
refuses "Ansible's file" 'add LUN data to the inventory'
echo redirected >"$CLUSTER/n2/route"
refuses "a redirected node" 'n2: .*is redirected'
touch "$CLUSTER/n2/hides"
refuses "a LUN that a node hides from LVM" 'node n2: .*hidden from LVM'
for disk in nas:0.0.2.scsi-3600b /dev/mapper/scratch /dev/disk/by-path/one; do
    ROOT=$CLUSTER/n2 && put /dev/sdc data && link /dev/disk/by-path/one sdc
    echo "scsi1: $disk,size=1G" >"$CLUSTER/pve/qemu-server/100.conf"
    refuses "a guest's disk $disk" 'WWID 3600b is in use by guest 100'
done
refuses "another storage's LUN" 'belongs to volume group cold' extend san data=/dev/disk/by-id/dm-uuid-mpath-3600c
for offset in 15M $((100 * 2 ** 20 - 1)); do
    truncate -s 100M "$CLUSTER/n1/dev/dm-4"
    printf x | dd "of=$CLUSTER/n1/dev/dm-4" bs=1 "seek=$offset" conv=notrunc status=none
    refuses "data without a signature at byte $offset" 'WWID 3600b holds data'
done
check "it asks on a terminal" grep 'at your request' <(typing n "${COMMAND[@]}")
is "a dry run shows the WWID, and changes nothing" \
    "$(at n1 "${COMMAND[@]}" --dry-run | grep -c 'WWID 3600b') $(sections) $(calls systemctl)" "1 0 0"

FAIL='n2 pvs --all.* pv_name,vg_name' check_fails "a later failure is named" 'node n2: .*it broke' \
    at n1 "${COMMAND[@]}" --yes
is "both nodes are set up, and the group is not extended" "$(sections) $(calls vgextend)" "2 0"
check "a second run completes the first, also in a script without --yes" at n1 "${COMMAND[@]}"
is "under the storage's lock" "$(<"$CLUSTER/extended")" "-qq vg /dev/detour/data under the lock san shared=1"
check "the storage has both LUNs" grep 'detour-luns data,vmstore$' "$CLUSTER/pve/storage.cfg"
before=$(cluster_state)
check "a third run succeeds" at n1 "${COMMAND[@]}" --yes
is "and changes nothing" "$(cluster_state)" "$before"

cluster_restore start
echo untested >"$CLUSTER/new-array"
cluster_save new-array
echo unfit >"$CLUSTER/verdict"
refuses "a new array that cannot fence" 'is unfit'
cluster_restore new-array
touch "$CLUSTER/extended"
refuses "a new array without an empty LUN" 'add --spare'
cluster_restore new-array
check "a new array is validated on the new LUN" grep 'Validate the array, which overwrites .*3600b$' <(at n1 "${COMMAND[@]}" --yes | sort -u)
check "and the other node gets the result" grep 'new fit' "$CLUSTER/n2/var/lib/detour/arrays"

cluster_restore start
touch "$CLUSTER/extended"
check "a LUN that vgextend has added without detour moves" at n1 "${COMMAND[@]}" --yes
is "and is not overwritten" "$(<"$CLUSTER/extended")" ""
tap_end
