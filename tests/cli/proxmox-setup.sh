#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: deploy; needs: root namespaces multipath
# A made-up cluster's life with detour-proxmox: a setup with failures, join, a second
# storage, renew and remove.
set -u

# shellcheck source=tests/lib/proxmox/cluster.sh
. "$(dirname "$0")/../lib/proxmox/cluster.sh"
cluster_new n1 n2 n3
sed -i /n3/d /run/members
sed -i '/^lvm: cold/a\\tnodes n1,n3' "$CLUSTER/pve/storage.cfg"
echo '{"level": "warning", "fault": true, "name": "peers-on-san", "about": "network", "text": "SAN.", "advice": ""}' \
    >"$CLUSTER/n2/findings"
SETUP+=(--accept peers-on-san)
before=$(cluster_state)

moved() { (cd "$CLUSTER" && find n?/moved reserved -type f | sort | xargs); }
# answering ANSWER... - the output of a set-up from n2, in one line.
answering() {
    printf '%s\n' "$@" | at n2 "${SETUP[@]}" 2>&1 | tr '\n' ' '
    return "${PIPESTATUS[1]}"
}
verify() {
    env -C "$CLUSTER/n1/etc/detour" openssl verify -CAfile ca-cert.pem -CRLfile ca-crl.pem -crl_check "$@"
}

check "setup has a dry run" at n1 "${SETUP[@]}" --dry-run
is "a dry run changes nothing" "$(cluster_state) $(calls ' prove ')" "$before 0"

echo unreachable >"$CLUSTER/n2/peers"
check_fails "a node without a peer stops the set-up" 'n2: .*no peer is ready' at n1 "${SETUP[@]}" --yes
is "before any volume has moved, or LVM sees a duplicate" "$(moved)$(find "$CLUSTER"/n?/dev/detour -type f)" ""
rm "$CLUSTER/n2/peers"
is "the firewall's rules come first" "$(grep -A1 RULES "$CLUSTER/pve/firewall/cluster.fw" | tail -1)" \
    "IN ACCEPT -source 10.0.1.0/24 -p tcp -dport 10810,10811,10812 # detour-proxmox"
check_fails "other networks are refused now" 'already uses' at n1 "${SETUP[@]}" --network 10.0.0.0/24

FAIL='n1 detourctl.* init --yes' check_fails "init can fail" 'n1: .*it broke' at n1 "${SETUP[@]}" --yes
is "which leaves no duplicate either" "$(ls "$CLUSTER/n1/dev/detour")" ""
FAIL='n1 vgchange' check_fails "a failed move is named" 'n1: .*vgchange failed' at n1 "${SETUP[@]}" --yes
is "and multipath still queues" "$(calls 'multipathd') $(calls update-initramfs)" "0 0"
FAIL='n1 vgchange' SIGNAL=INT check_fails "Ctrl-C stops it" 'repeat this command.*remove san' \
    setsid --wait on-node n1 exec detour-proxmox "${SETUP[@]}" --yes
is "after the node's step, with the initramfs that was due" \
    "$(moved) $(calls update-initramfs)" "n1/moved/vmstore 1"
check_fails "no node joins meanwhile, which would end n2's queueing" 'n2: LUN vmstore is only partly' at n1 join n2
sed -i 's/nodes n1,n3/nodes n1,n2/' "$CLUSTER/pve/storage.cfg"
check_fails "nor does a second storage" 'n2: LUN vmstore is only partly' at n1 setup cold --yes
sed -i 's/nodes n1,n2/nodes n1,n3/' "$CLUSTER/pve/storage.cfg"
check_fails "it asks before it reserves" 'Reserve vmstore.*at your request' answering y n
echo '"volume vg-disk"' >"$CLUSTER/n2/users"
check_fails "and looks for direct users on all nodes" 'n2: .*in use without detour' at n1 "${SETUP[@]}" --yes
is "so nothing is reserved yet" "$(moved)" "n1/moved/vmstore n2/moved/vmstore"
rm "$CLUSTER/n2/users"

touch "$CLUSTER/resets"
echo '{"result": "failed", "reason": "n1 cannot fence"}' >"$CLUSTER/n2/drill"
DETOUR_PROXMOX_WAIT_S=5 check_fails "it asks before a LUN RESET, and reports a failed drill" \
    'Run the drills.*n2: .*cannot fence' answering y Yes y
rm "$CLUSTER"/{resets,n2/drill}
is "the next run completes it, and names what a drill has not tested" \
    "$(at n1 "${SETUP[@]}" --yes | grep -cE 'write through n9|^Storage san is set up')" 2
is "no validation or drill was repeated unasked" \
    "$(calls ' prove ') $(calls 'n1 detourctl.* drill.*yes') $(calls 'n2 detourctl.* drill')" "1 1 2"

echo 'n3 1' >>/run/members
check_fails "a storage on a new node needs join first" 'detour-proxmox join n3' at n1 setup cold --yes
FAIL='n3 detourctl init' check_fails "join refuses a node without the LUNs" 'cannot use the LUNs' at n2 join n3
check "join needs neither addresses nor a CA" at n2 join n3
check "the certificate is valid" verify -verify_ip 10.0.2.3 "$CLUSTER/n3/etc/detour/cert.pem"
joined=$(cluster_state)
check "a second storage needs no spare" at n3 setup cold --yes
is "it is on its own nodes only" "$(moved | tr ' ' '\n' | grep cold | xargs)" "n1/moved/cold n3/moved/cold reserved/cold"
is "all nodes have one configuration" "$(md5sum "$CLUSTER"/n?/etc/detour/detour.conf | uniq -w 32 | wc -l)" 1
sed -i 's/nodes n1,n3/nodes n1,n2,n3/' "$CLUSTER/pve/storage.cfg"
check "join gives it to a further node" at n1 join n2
is "in every file" "$(cat "$CLUSTER"/n?/etc/detour/detour.conf | grep -cx 'hosts = n1, n3, n2')" 3
check "it can be removed alone" at n2 remove cold --yes
sed -i 's/nodes n1,n2,n3/nodes n1,n3/' "$CLUSTER/pve/storage.cfg"
is "which restores the state before it" "$(cluster_state)" "$joined"

# The CA has one day left, and a certificate of a former node.
archive=$(echo "$CLUSTER"/pve/priv/*)
mkdir /run/ca && tar -xf "$archive" -C /run/ca
sed 's/^ca_days=3650/ca_days=1/' /usr/sbin/detour-pki | bash -s -- -d /run/ca renew >/dev/null
detour-pki -d /run/ca issue former 10.0.1.9 >/dev/null
tar -czf "$archive" -C /run/ca .
detour-pki -d /run/other init >/dev/null
check_fails "renew refuses another CA" 'trusts another CA' at n3 renew /run/other
check "renew succeeds" at n3 renew
check_fails "a node has a new certificate" differ cmp /run/ca/hosts/n2-cert.pem "$CLUSTER/n2/etc/detour/cert.pem"
check "which is valid in four years" verify -attime "$(date -d '4 years' +%s)" "$CLUSTER/n2/etc/detour/cert.pem"
check "the old one stays valid meanwhile" verify /run/ca/hosts/n2-cert.pem
check_fails "the former node's is revoked" revoked verify /run/ca/hosts/former-cert.pem

echo redirected >"$CLUSTER/n3/route"
check_fails "remove refuses a redirected node" 'n3: .*is redirected' at n1 remove --yes
rm "$CLUSTER/n3/route"
FAIL='n3 detourctl --json status' check_fails "or an unknown route" 'n3: .*it broke' at n1 remove --yes
echo 'scsi0: /dev/detour/vmstore,size=1G' >"$CLUSTER/pve/qemu-server/100.conf"
check_fails "or a guest on detour's device" 'cannot move: guest 100' at n1 remove --yes
rm "$CLUSTER/pve/qemu-server/100.conf"
cluster_save start
ROOT=$CLUSTER/n2 mapped dm-6 vg-disk LVM-GroupFormer vmstore
refuses "a deleted volume whose name a new one has" 'n2: .*dmsetup remove vg-disk' remove --yes
exec 8< <(on-node n2 'exec 3</dev/detour/vmstore; echo $$; exec sleep 600')
read -r -u 8 reader
refuses "a program on detour's device" "in use by process $reader .sleep." remove --yes
kill "$reader"
check "it has a dry run" at n1 remove --dry-run
is "none of these changes anything" "$(cluster_state)" "$joined"
FAIL='n2 vgchange off' check_fails "a removal can fail" 'repeat this command' at n1 remove --yes
check "that node's settings are detour's again" diff -r {"$CLUSTER",/run/saved-start}/n2/etc/multipath
touch "$CLUSTER/n2/open"
check_fails "a device can stay in use" 'n2: .*still in use.*stays on detour' at n1 remove --yes
is "LVM then sees no duplicate" "$(moved)" "n2/moved/vmstore n3/moved/vmstore"
rm "$CLUSTER/n2/open"
check_fails "setup does not reserve then" 'complete detour-proxmox remove' at n1 "${SETUP[@]}" --yes
check "another node completes it" at n3 remove --yes
is "the cluster is as before" "$(cluster_state)" "$before"
is "each node queues again" "$(calls 'multipathd restorequeueing map vmstore')" 3
is "a second removal does nothing" "$(at n1 remove)" "nothing to do: detour is not set up"
check_fails "no guest was harmed" 'No such file' cat /run/harm
tap_end
