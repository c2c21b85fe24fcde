#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: deploy; needs: root multipath
# detour-proxmox extend on two nodes.  detourctl is real, on a made-up root for each
# node.  Proxmox VE, ssh, systemctl and LVM's commands are stand-ins.
# shellcheck disable=SC2016 # for the stand-ins
set -u

# shellcheck source=tests/lib/sysroot.sh
. "$(dirname "$0")/../lib/sysroot.sh"
# shellcheck source=tests/lib/proxmox/node.sh
. "$TOP/tests/lib/proxmox/node.sh"
pve_enter "$@"
pve_install
pve_stand_ins
# shellcheck source=tests/lib/proxmox/checks.sh
. "$TOP/tests/lib/proxmox/checks.sh"

pve_program on-node 'NODE=$1 exec unshare --uts sh -c "hostname $1; ${*:2}"'
pve_program detourctl "exec $BUILD/detourctl"' --sysroot "/run/$(hostname)" "$@"'
pve_program multipathd
pve_program systemctl '[[ $1 != enable ]] || { touch /dev/nbd8 && ln -sf ../nbd8 /dev/detour/data; }'
pve_program pvs 'cat /run/pvs; [[ $* != --all*vg_name || -e /run/hides-$(hostname) ]] || echo /dev/nbd8'
pve_program vgextend 'echo "locked $LOCKED" >>/run/calls; echo "$3 $2" >>/run/pvs'
for node in n1 n2; do
    ROOT=/run/$node
    sysroot_new
    rmdir "$ROOT/etc/lvm"
    on-node $node detourctl init --yes n1=192.0.2.1 n2=192.0.2.2 >/dev/null
    echo "$node 1" >>/run/members
done
ln -sf /run/n1/etc/detour/detour.conf /etc/detour
extend=(extend san data=/dev/disk/by-id/dm-uuid-mpath-3600b)

map_to() {
    ROOT=/run/$1 mapped dm-5 mpathb mpath-3600b sdc
    truncate -s 0 "/run/$1/dev/dm-5" && truncate -s 32M "/run/$1/dev/dm-5"
}
sections() { cat /run/n?/etc/detour/detour.conf | grep -cx '\[lun data]'; }

pve_reset
refused "an unprotected storage" 'not protected' "${extend[@]}"
refused "a name that differs between nodes" 'same LUN on every node' extend san data=/dev/mapper/mpathb
detour-proxmox enable >/dev/null
map_to n1
check_fails "a node without the LUN is named" 'node n2: .*does not exist' detour-proxmox "${extend[@]}"
map_to n2
grep '^# Written by' "$TOP/deploy/ansible/roles/detour/templates/detour.conf.j2" >>/etc/detour/detour.conf
check_fails "Ansible's file is not edited" 'add LUN data to the inventory' detour-proxmox "${extend[@]}"
is "no node has changed so far" "$(sections) $(calls ^systemctl)" "0 0"
sed -i '$d' /run/n1/etc/detour/detour.conf

touch /run/hides-n2
check_fails "a node whose LVM rejects the device is named" 'node n2: .*hidden from LVM' \
    detour-proxmox "${extend[@]}"
is "both nodes are set up, and the group is not extended" \
    "$(sections) $(calls '^multipathd reconfigure') $(calls ^vgextend)" "2 2 0"
rm /run/hides-n2
check "a second run completes the first" detour-proxmox "${extend[@]}"
is "under the storage's lock" "$(grep -A1 ^vgextend /run/calls)" \
    $'vgextend -qq vg /dev/detour/data\nlocked san shared=1'
is "the storage has both LUNs" "$(pve_setting detour-san detour-luns)" data,vmstore
check "a third run succeeds" detour-proxmox "${extend[@]}"
is "and changes nothing" "$(sections) $(calls '^multipathd reconfigure') $(calls ^vgextend)" "2 2 1"
tap_end
