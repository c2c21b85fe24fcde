#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: deploy; needs: root namespaces multipath
# detour-proxmox leave on a made-up cluster: a living node, a dead one, and their return.
set -u

# shellcheck source=tests/lib/proxmox/cluster.sh
. "$(dirname "$0")/../lib/proxmox/cluster.sh"
cluster_new n1 n2 n3
state_of() { cluster_state | grep "/$1/"; }
untouched=$(state_of n2)
cluster_set_up
COMMAND=(leave n2)

hosts() { sed -n 's/^\[host \(.*\)]/\1/p' "$CLUSTER"/n?/etc/detour/detour.conf | xargs; }
steps() { sed -nE 's/^(n.) (detourctl (drain|gone|prune)|(dmsetup) remove|systemctl try-(restart) detour-plugin).*/\1:\3\4\5/p' /run/calls | xargs; }
verify() {
    env -C "$CLUSTER/n3/etc/detour" openssl verify -CAfile ca-cert.pem -CRLfile ca-crl.pem -crl_check "$1/n2/etc/detour/cert.pem"
}
members() { printf '%s\n' "$@" >/run/members; }
activate() { ROOT=$CLUSTER/n2 put /sys/class/block/vmstore/holders/dm-6 ""; }

refuses "an unknown node" "no host 'n7'" leave n7 --yes
refuses "the node itself" 'run this on another node' leave n1 --yes
refuses "no answer" 'add --yes' leave n2 </dev/null
echo 'scsi0: san:vm-100-disk-0,size=1G' >"$CLUSTER/pve/qemu-server/100.conf"
refuses "a node with a guest" 'n2: .*guest 100.*migrate'
activate && echo 1 >"$CLUSTER/n2/open"
refuses "or with an open volume" 'n2: .*in use by volume vg-disk'
echo redirected >"$CLUSTER/n3/route"
refuses "another node that is redirected" 'n3: .*is redirected'
members 'n1 1' 'n2 1' 'n3 0'
refuses "or offline" 'n3 is offline'
members n{1,2,3}' 1'

activate
check "a living node leaves" at n1 leave n2 --yes
is "its writes end before any node forgets it" "$(steps)" "n2:dmsetup n2:drain n1:gone n1:restart n3:restart n1:prune"
is "the others keep each other" "$(hosts)" "n1 n3 n1 n3"
is "the node is as before the set-up" "$(state_of n2)" "$untouched"
check_fails "its certificate is revoked" revoked verify /run/saved-start
check "it joins again" at n3 join n2
check "with a valid certificate" verify "$CLUSTER"

cluster_restore start
sed -i '/^\[lun vmstore]/a hosts = n1, n2, n3' "$CLUSTER"/n?/etc/detour/detour.conf
cluster_save start
members n{1,3}' 1'
refuses "remove after pvecm delnode" 'run detour-proxmox leave n2' remove --yes
refuses "setup too" 'run detour-proxmox leave n2' setup cold --yes
# shellcheck disable=SC2016 # for Perl
exec 8< <(exec perl -MIO::Socket::IP -le '$| = 1; $s = IO::Socket::IP->new(LocalAddr => "10.0.2.2:10810", Listen => 1); print; sleep')
read -r -u 8
refuses "a deleted node that still runs" 'its detour-proxy responds'
kill $!
FAIL='detourctl gone' refuses "a node whose writes may be in flight" 'may still be in flight'
echo 'args: -drive file=nbd:unix:/run/detour/vmstore.nbd' >"$CLUSTER/pve/qemu-server/100.conf"
refuses "a guest that would not reconnect" 'guest 100 would not survive'
sed -i 's/^hosts = .*/hosts = n2/' "$CLUSTER"/n?/etc/detour/detour.conf
refuses "a LUN's last host" 'last host of LUN vmstore'

FAIL='n3 systemctl try-restart' check_fails "a restart can fail" 'repeat this command' at n1 leave n2 --yes
check_fails "no node joins meanwhile" 'repeat detour-proxmox leave n2' at n1 join n3
members 'n1 1' 'n2 0' 'n3 1'
: >/run/calls
check "another node completes it, also before pvecm delnode" at n3 leave n2 --yes
is "with the restart that was due" "$(steps)" "n1:restart n3:restart n1:prune"
is "the LUN's list has lost the node" "$(grep -h '^hosts' "$CLUSTER"/n[13]/etc/detour/detour.conf | uniq)" "hosts = n1, n3"
cluster_save left
members n{1,2,3}' 1'
check_fails "if it boots after all, it cannot join" 'leave n2 first' at n1 join n2
activate
check "until it has left too" at n1 leave n2 --yes
is "which cleans it" "$(state_of n2)" "$untouched"

cluster_restore left
node_new n2
check "a reinstalled node joins" at n1 join n2
members 'n1 1'
check "the first of two dead nodes leaves" at n1 leave n2 --yes
check "the second leaves with a warning" grep -qz 'no failover.*n3 has left' <(at n1 leave n3 --yes)
rm -r "$CLUSTER"/n[23]
check "the last node can go back" at n1 remove --yes
check_fails "no guest was harmed" 'No such file' cat /run/harm
tap_end
