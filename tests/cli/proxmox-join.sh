#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: deploy; needs: root namespaces multipath
# detour-proxmox join adds a third node to a made-up cluster with the administrator's own CA.
set -u

# shellcheck source=tests/lib/proxmox/cluster.sh
. "$(dirname "$0")/../lib/proxmox/cluster.sh"
cluster_new n1 n2 n3
sed -i /n3/d /run/members
cluster_set_up
echo 'n3 1' >>/run/members
mkdir /run/ca && tar -xf "$CLUSTER"/pve/priv/* -C /run/ca && rm "$CLUSTER"/pve/priv/*
on-node n1 detourctl accept peers-on-san
cluster_save start
join=(join n3=10.0.1.3 /run/ca)

sed -i 's/10.0.2.1/10.0.7.1/; s/10.0.1.1/10.0.8.1/' "$CLUSTER/n1/etc/detour/detour.conf"
refuses "a node without an address" 'write NODE=ADDRESS' join n3
refuses "a wrong address" 'n3 cannot be added' join n3=0.0.0.0 /run/ca
refuses "another's address" 'n3 does not have the address 10.0.1.9' join n3=10.0.1.3,10.0.1.9 /run/ca
refuses "a node outside the cluster" 'pvecm add' join n4=10.0.1.4
refuses "no certificate" 'n3 has no /etc/detour/cert.pem' join n3
sed -i 's/^number = 2/number = 7/' "$CLUSTER/n2/etc/detour/detour.conf"
refuses "nodes that would number it differently" 'n2 has other hosts or numbers' "${join[@]}"
on-node n3 detourctl init --yes n1=10.0.1.1 n3=10.0.1.3 >/dev/null
refuses "a node with an outdated detour.conf" 'detour-proxmox leave n3' "${join[@]}"
echo redirected >"$CLUSTER/n2/route"
refuses "a redirected node" 'n2: .*is redirected' "${join[@]}"
FAIL='n3 nbdkit' refuses "a missing package" 'n3: .*nbdkit-plugin-detour is missing' "${join[@]}"
ROOT=$CLUSTER/n3 put /sys/class/block/dm-6/dm/uuid LVM-GroupFormer
refuses "a deleted volume" 'n3: .*dmsetup remove vg-disk' "${join[@]}"

FAIL='n2 systemctl try-reload' check_fails "a node that cannot reload is named" 'node n2: the reload failed' \
    at n1 "${join[@]}"
is "and the new one is not started" "$(calls 'n3 systemctl enable')" 0
echo unreachable >"$CLUSTER/n3/peers"
check_fails "a node without a peer stops it" 'n3: no peer is ready' at n1 "${join[@]}"
is "while multipath queues, and LVM sees no duplicate" "$(calls 'n3 multipathd') $(ls "$CLUSTER/n3/dev/detour")" "0 "
rm "$CLUSTER/n3/peers"
check "the next run completes it" at n1 "${join[@]}"
is "all nodes have one configuration" "$(md5sum "$CLUSTER"/n?/etc/detour/detour.conf | uniq -cw 32 | awk '{ print $1 }')" 3
check "the certificate is valid" env -C "$CLUSTER/n3/etc/detour" \
    openssl verify -CAfile ca-cert.pem -CRLfile ca-crl.pem -crl_check -verify_ip 10.0.1.3 cert.pem
check "accepted findings are copied" cmp "$CLUSTER"/n{1,3}/etc/detour/accepted.json
is "of the state, only the array's result is" "$(cd "$CLUSTER/n3/var/lib/detour" && grep -H '' ./* && ls)" $'./arrays:fit\narrays'
check "the services are started" diff -r "$CLUSTER"/n{1,3}/units
before=$(cluster_state)
check "another run succeeds" at n1 "${join[@]}"
is "and changes no file" "$(cluster_state)" "$before"
echo '/dev/dm-3 vg' >"$CLUSTER/n3/pvs"
check_fails "it fails if LVM bypasses detour on the new node" 'n3 uses /dev/dm-3' at n1 join n3=10.0.1.3
tap_end
