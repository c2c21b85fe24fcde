#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: deploy; needs: root namespaces multipath
# detour-proxmox retire on a made-up cluster.  tests/fault/deploy/proxmox-retire.sh has the real LVM.
set -u

# shellcheck source=tests/lib/proxmox/cluster.sh
. "$(dirname "$0")/../lib/proxmox/cluster.sh"
cluster_new n1 n2
COMMAND=(retire vmstore) GUEST=$CLUSTER/pve/nodes/n2/qemu-server/100.conf
sed -i "/vgname vg/a \\\\tbase nas:0.0.1.scsi-$WWID" "$CLUSTER/pve/storage.cfg"
mkdir -p "${GUEST%/*}"
echo 'scsi0: san:disk' >"$GUEST"
: >/run/harm

# result - what a complete run leaves.
result() {
    cat "$CLUSTER/ranges" /run/harm
    grep -h '^.lun' "$CLUSTER"/n?/etc/detour/detour.conf
    grep -E 'base|detour-luns' "$CLUSTER/pve/storage.cfg"
    (cd "$CLUSTER" && find . -name '*vmstore*' ! -path '*/sys/*' ! -path '*/mapper/*' -o -name 'removal*' | sort)
}
WANTED="/dev/detour/data:0-1 [lun data] [lun data] detour-luns data base detour-san:none$(
    printf ' ./n%d/var/lib/detour-proxmox/vmstore.retired' 1 2)"

cluster_set_up
echo LVM2_member >"$CLUSTER/signature"
refuses "the last LUN" 'no LUN left'
at n1 extend san data=/dev/disk/by-id/dm-uuid-mpath-3600b --yes >/dev/null || bail_out "extend fails"
echo 1 >"$CLUSTER/n2/open-volume"
cluster_save start

refuses "an unknown LUN" 'has no LUN other' retire other
echo 1 >"$CLUSTER/n1/open-volume"
refuses "a volume that two nodes have open" 'disk is in use on n1 and n2, so a move would lose writes'
echo 4194304 >"$CLUSTER/free"
refuses "too little space" 'needs 8 MiB .* has 4 MiB'
rm "$CLUSTER/extended"
refuses "a group without another LUN" 'no other LUN for disk'
echo '[pool_tdata]|Twi-ao----|/dev/detour/vmstore:0-1' >"$CLUSTER/segments"
refuses "a thin pool" 'pool_tdata.* does not move'
PVMOVE=$'disk|-wI-ao----|[pvmove0]:0-1\n[pvmove0_mimage_0]|Iwi-ao----|/dev/detour/vmstore:0-1'
echo "$PVMOVE" >"$CLUSTER/segments"
refuses "another pvmove" 'pvmove is in progress'
echo ext4 >"$CLUSTER/signature" && touch "$CLUSTER/reduced"
refuses "data outside LVM" 'vmstore holds data \(ext4\)'
rm "$CLUSTER/n1/dev/detour/vmstore"
refuses "a node that cannot see the volumes" 'vmstore does not exist'
echo redirected >"$CLUSTER/n2/route"
refuses "a redirected node" 'n2: .*is redirected'
echo 'scsi0: /dev/detour/vmstore' >"$CLUSTER/pve/qemu-server/101.conf"
refuses "a guest on the device itself" 'cannot move: guest 101'
refuses "a no" 'there was no answer' "${COMMAND[@]}" </dev/null

echo 'lock: migrate' >>"$GUEST"
check_fails "a locked guest's volume stays" 'guest 100 is locked \(migrate\)' at n1 "${COMMAND[@]}" --yes
is "untouched" "$(calls pvmove)" 0
sed -i s/migrate/suspended/ "$GUEST"
cluster_save moving

# The guest leaves n2 after n1 has answered, and before n2 does.
mkdir -p "$CLUSTER/pve/nodes/n1/qemu-server"
rm "$CLUSTER"/n?/{open-volume,inactive} 2>/dev/null
AT='^n2 dmsetup info' RUN="! grep -q pvchange /run/calls || mv $GUEST ${GUEST/n2/n1} 2>/dev/null" \
    check "it follows a hibernated guest that migrates meanwhile" eval ": >/run/calls; at n2 ${COMMAND[*]} --yes"
is "and moves its volume there, under its lock" "$(grep -o '^n. pvmove' /run/calls; cat /run/harm)" "n1 pvmove"
: >/run/calls && : >/run/harm

cluster_restore moving
echo "$PVMOVE" >"$CLUSTER/segments"

mkdir /run/snapshots
check "it continues after a move that was cut short" at n1 "${COMMAND[@]}" --yes
mv /run/snapshots /run/taken
is "on the guest's node" "$(grep -oE '^n. pvmove|--abort|--atomic' /run/calls | xargs)" "n2 pvmove --abort n2 pvmove --atomic"
is "the LUN has gone, and no guest was harmed" "$(result | xargs)" "$WANTED"
is "each node has removed its device" "$(calls "remove-device vmstore .*$WWID")" 2
check "after the unmap, it can be repeated" at n1 "${COMMAND[@]}" --yes

# Each run takes seconds.  A slice of the interruptions keeps the test short; ALL=1 takes each.
number=0
for snapshot in /run/taken/*; do
    ((${ALL-0} || number++ % 6 == 0)) || continue
    rm -rf "$CLUSTER" && cp -a "$snapshot" "$CLUSTER"
    said=$(at n1 "${COMMAND[@]}" --yes 2>&1) || echo "$said" >>/run/harm
    is "it continues after a kill before ${snapshot#*-}" "$(result | xargs)" "$WANTED"
    : >/run/harm
done
tap_end
