#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: deploy; needs: root namespaces multipath
# detour-proxmox join adds a third node.  detourctl and detour-pki are real, on a made-up
# root for each node.  Proxmox VE, ssh, systemctl and LVM's commands are stand-ins.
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

install -t /usr/sbin "$TOP/deploy/detour-pki"
pve_program on-node 'NODE=$1 exec unshare --uts --mount sh -c "hostname $1
    mount --bind /run/$1/etc/detour /etc/detour; mount --bind /run/$1/state /var/lib/detour; ${*:2}"'
pve_program detourctl '[[ $1 == config ]] || set -- --sysroot "/run/$NODE" "$@"'"; exec $BUILD/detourctl"' "$@"'
pve_program multipathd
pve_program systemctl '[[ $2 != is-enabled && ! -e /run/redirected-$NODE ]]'
mkdir -p /var/lib/detour
ip address add 192.0.2.3 dev lo
for node in n1 n2 n3; do
    ROOT=/run/$node
    sysroot_new
    mv "$ROOT"/etc/{lvm,detour} && mkdir "$ROOT/state"
    [[ $node == n3 ]] || on-node $node detourctl init --yes n1=192.0.2.1 n2=192.0.2.2 >/dev/null
    echo "$node 1" >>/run/members
done
detour-pki -d /run/ca init >/dev/null
cp /run/ca/ca-{cert,crl}.pem /run/n1/etc/detour
echo proven | tee /run/n1/state/{arrays,vmstore@main} >/dev/null
pve_reset
detour-proxmox enable >/dev/null

add() { on-node n1 detour-proxmox join "$@"; }
files() { md5sum /run/n?/etc/detour/*; }
before=$(files)

check_fails "a node without an address is refused" 'write NODE=ADDRESS' add n3
check_fails "or with a wrong one" 'n3 cannot be added' add n3=0.0.0.0 /run/ca
check_fails "or with another's" 'n3 does not have the address 192.0.2.9' add n3=192.0.2.3,192.0.2.9 /run/ca
check_fails "or outside the cluster" 'pvecm add' add n4=192.0.2.4
check_fails "or without a certificate" 'n3 has no /etc/detour/cert.pem' add n3=192.0.2.3
sed -i 's/^number = 2/number = 7/' /run/n2/etc/detour/detour.conf
check_fails "so are nodes that would number it differently" 'n2 has other hosts or numbers' add n3=192.0.2.3 /run/ca
sed -i 's/^number = 7/number = 2/' /run/n2/etc/detour/detour.conf
is "nothing has changed so far" "$(files)" "$before"

touch /run/redirected-n2
check_fails "a node that cannot reload is named" 'node n2: the reload failed' add n3=192.0.2.3 /run/ca
is "and the new one is not started" "$(calls '^systemctl enable')" 0
rm /run/redirected-n2
check "a second run completes the first" add n3=192.0.2.3 /run/ca
is "all nodes have one configuration" "$(files | awk '/detour.conf$/ { print $1 }' | uniq -c | awk '{ print $1 }')" 3
check "the certificate is valid" env -C /run/n3/etc/detour \
    openssl verify -CAfile ca-cert.pem -CRLfile ca-crl.pem -crl_check -verify_ip 192.0.2.3 cert.pem
is "of the state, only the array's result is copied" "$(grep -r . /run/n3/state)" /run/n3/state/arrays:proven
is "the services are started" "$(grep '^on-node.* enable --now' /run/calls)" \
    "on-node n3 systemctl enable --now detour-proxy detour-health detour-plugin@vmstore detour-device@vmstore"
before=$(files)
check "a third run succeeds" add n3=192.0.2.3 /run/ca
is "and changes no file" "$(files)" "$before"
echo '/dev/dm-3 vg' >/run/pvsn3
check_fails "it fails if LVM bypasses detour on the new node" 'n3 uses /dev/dm-3' add n3=192.0.2.3
tap_end
