#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: deploy; needs: root namespaces multipath
# What detour-proxmox setup refuses, with one message and without a change.
set -u

# shellcheck source=tests/lib/proxmox/cluster.sh
. "$(dirname "$0")/../lib/proxmox/cluster.sh"
cluster_new n1 n2
cluster_save start

STATUS=2 refuses "an unknown option" 'unknown option: force' "${SETUP[@]}" --force
STATUS=2 refuses "an option without its value" 'requires an argument' setup san --spare
STATUS=2 refuses "--yes with --dry-run" 'exclude each other' remove --yes --dry-run
refuses "an unknown storage" 'no storage sna' setup sna
refuses "also to remove" 'no storage sna' remove sna --yes
refuses "an empty name, which does not mean all" 'no storage' remove '' --yes
refuses "another type of storage" 'type dir' setup local
for network in 10.0.1.0 10.0.1.0/33 10.0.300.0/24 eth1 ''; do
    refuses "the network '$network'" 'is not a network' "${SETUP[@]}" --network "$network"
done
refuses "a network that a node lacks" 'n2 has no address in 10.0.1.0/31' "${SETUP[@]}" --network 10.0.1.1/31
refuses "no spare" 'add --spare' setup san --yes
refuses "a missing spare" 'does not exist' setup san --yes --spare /dev/mapper/scrach
refuses "the storage as its own spare" 'holds storage san' setup san --yes --spare /dev/dm-3
echo 'scsi1: nas:0.0.2.scsi-3600b,size=1G' >"$CLUSTER/pve/qemu-server/100.conf"
refuses "a spare that is a guest's disk" 'in use by guest 100'
refuses "a mistyped finding" "no node has a finding named 'sate'" "${SETUP[@]}" --accept sate
refuses "no answer" 'add --yes' "${SETUP[@]}" </dev/null
refuses "the answer no" 'at your request' "${SETUP[@]}" <<<no
refuses "a renewal before the set-up" 'not set up' renew

sed -i 's/n2 1/n2 0/' /run/members
refuses "a node that is off" 'n2 is offline'
sed -i 's/n2 0/n2 1/' /run/members
touch /run/no-quorum
refuses "no quorum" 'no quorum'
rm /run/no-quorum
{ flock 9 && refuses "a second command" 'n2: another detour-proxmox'; } 9>/run/detour-proxmox.n2.lock
FAIL='n1 on-node' refuses "a broken ssh" 'n2: ssh failed'
FAIL='n2 nbdkit' refuses "a missing package" 'n2: .*nbdkit-plugin-detour is missing'
for call in pvs lvs ip 'detourctl --json check' 'detourctl --json init'; do
    FAIL="n2 $call" refuses "a failed look-up with $call" 'node n2: .*it broke'
done
mkdir "$CLUSTER/n2/etc/detour/detour.conf"
refuses "an unreadable detour.conf" 'n2: .*cannot read'
for case in '/dev/sdb vg:neither a multipath' '[unknown] vg:lacks a physical volume' \
    '/dev/dm-5 vg:different LUNs' ':no volume group'; do
    echo "${case%:*}" >"$CLUSTER/n2/pvs"
    refuses "the physical volumes '${case%:*}'" "${case#*:}"
done
echo '"volume vg-deleted"' >"$CLUSTER/n2/users"
refuses "a volume that LVM no longer knows" 'n2: .*cannot move: volume vg-deleted'
ROOT=$CLUSTER/n2 put /sys/class/block/dm-6/dm/uuid LVM-GroupFormer
refuses "or whose name a new one has" 'n2: .*dmsetup remove vg-disk'
printf 'defaults {\nreservation_key 0x1\n}\n' >"$CLUSTER/n2/etc/multipath.conf"
refuses "what init would refuse on the last node" 'n2: .*reservation_key'
echo '{"level": "warning", "fault": true, "name": "state-on-san", "about": "statedir", "text": "SAN.", "advice": "Move it."}' \
    >"$CLUSTER/n2/findings"
refuses "a set-up fault" 'would not survive.*on n2: .*--accept state-on-san'
echo '{"level": "problem", "about": "vmstore", "text": "No reservations.", "advice": "Set fence = drain."}' \
    >"$CLUSTER/n2/findings"
refuses "an array without reservations, with the way for it" 'docs/proxmox.md'
echo certificate >"$CLUSTER/n2/etc/detour/cert.pem"
refuses "another CA on one node" 'n2 has certificates of another CA'
/usr/bin/ip route add unreachable 10.0.2.2 table local
refuses "an unreachable peer" 'cannot reach n2 at 10.0.2.2'
/usr/bin/ip route delete unreachable 10.0.2.2 table local
on-node n2 detourctl init --yes n1=10.0.1.1 n2=10.0.1.2 >/dev/null
grep '^# Written by' "$TOP/deploy/ansible/roles/detour/templates/detour.conf.j2" >>"$CLUSTER/n2/etc/detour/detour.conf"
refuses "Ansible's cluster" 'Ansible writes'
is "none of these has overwritten the spare" "$(grep -c ' prove ' /run/calls)" 0

for case in 'unfit:is unfit.*docs/proxmox.md' 'unknown:a path is down' 'other:no result for the array of LUN vmstore'; do
    echo "${case%:*}" >"$CLUSTER/verdict"
    refuses "the array '${case%:*}'" "${case#*:}.*No setting was changed"
done
tap_end
