#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: deploy; needs: root namespaces
# subject: deploy/proxmox deploy/examples/is-off debian/detour-proxmox.prerm tests/lib/proxmox
# The package detour-proxmox against stand-ins for Proxmox VE: the storage plugin
# in taint mode, and the conversion of a cluster.  Also the example is-off.
set -u

# shellcheck source=tests/lib/tap.sh
. "$(dirname "$0")/../lib/tap.sh"
# shellcheck source=tests/lib/proxmox/node.sh
. "$(dirname "$0")/../lib/proxmox/node.sh"

pve_enter "$@"
pve_install
pve_stand_ins
# shellcheck source=tests/lib/proxmox/checks.sh
. "$PVE_TOP/tests/lib/proxmox/checks.sh"
mkdir -p /etc/pve/{qemu-server,lxc}

check_single_node

is "the API version is the node's, while that supports the tested one" "$(
    for version in 10/1 15/6 17/8 19/2 19/1; do
        APIVER=${version%/*} APIAGE=${version#*/} \
            perl -MPVE::Storage -le 'print PVE::Storage::Custom::DetourPlugin->api'
    done | xargs
)" "10 15 17 19 17"

pve_reset
detour-proxmox enable >/dev/null
prerm=$PVE_TOP/debian/detour-proxmox.prerm
check_fails "the package stays while it is in use" 'detour-proxmox disable' sh "$prerm" remove
DETOUR_FORCE_REMOVAL=yes check "unless the administrator insists" sh "$prerm" remove
check "but can be upgraded" sh "$prerm" upgrade
detour-proxmox disable >/dev/null
check "and removed after the way back" sh "$prerm" remove

detour-proxmox enable >/dev/null
sed -i 's/^iscsi: nas/iscsi: other/' /etc/pve/storage.cfg
is "the way back restores no base that was removed" "$(detour-proxmox disable)" \
    "storage san: no longer protected (base: none)"
pve_reset
printf '\nlvm: own\n\tvgname vg\n\nlvm: direct\n\tvgname other\n\tshared 1\n' >>/etc/pve/storage.cfg
is "a local storage is no obstacle, and one that is not on detour is named" \
    "$(detour-proxmox enable | cut -d' ' -f 2,3)" $'san: protected\ndirect is'

# ---- a cluster -----------------------------------------------------------------

# shellcheck disable=SC2016 # for the stand-in
pve_program on-node 'echo "Welcome to $1"
    [[ ! -e /run/bare-$1 ]] || { echo "bash: $2: command not found" >&2 && exit 127; }
    NODE=$1 exec "${@:2}"'
printf '%s\n' 'n1 1' 'n2 1' 'n3 0' >/run/members
pve_reset
refused "an offline node" 'node n3 is offline' enable san
refused "the whole way back with an offline node" 'node n3 is offline' disable
sed -i 's/0$/1/' /run/members
touch /run/bare-n3
refused "a node without the plugin" 'node n3: the package detour-proxmox is missing' enable
edit '/vgname/a \\tnodes n1,n2'
refused "also if it does not use the storage" 'node n3: the package' enable san
rm /run/bare-n3
echo '/dev/dm-3 vg' >/run/pvsn3
refused "another node bypasses detour" 'node n3 uses /dev/dm-3' enable
echo '/dev/detour/more vg' >/run/pvsn3
refused "another node has another LUN" 'different LUNs .*: more on n3; vmstore on n1' enable
: >/run/pvsn3
edit '/vgname/a \\tnodes n1,n2'
check "a node that may not use the storage needs no volume group" detour-proxmox enable san
is "the base inherits the nodes" "$(pve_setting detour-san nodes)" n1,n2
rm /run/pvsn3
edit '/^lvm/,$ { /nodes/d }'
detour-proxmox enable >/dev/null
is "and follows a change" "$(pve_setting detour-san nodes)" ""
sed -i 's/n3 1/n3 0/' /run/members
check "one storage goes back while a node is offline" detour-proxmox disable san
sed -i 's/0$/1/' /run/members

guest qemu-server/100 wait
detour-proxmox disable >/dev/null
is "a hookscript is removed on its guest's node" "$(calls '^on-node n2 qm set 100 --delete')" 1

# ---- a killed guest moves ------------------------------------------------------

marks=/etc/pve/priv/detour-guests-v1
marked() { find $marks -type f -printf '%f\n' | sort | xargs; }
# n2_has [OPENERS] - of guest 101's volume.  Guest 1010 runs there.
n2_has() { printf '%s\n' "vg-vm--101--disk--0:${1-0}" vg-vm--1010--disk--0:1 >/run/open-n2; }
# shellcheck disable=SC2016 # for the stand-in
pve_program dmsetup 'cat "/run/open-${NODE-n1}"'
boot() { timeout 30 pve-call task boot 101; }
# killed_on_n2 - it has started there, and has moved here while its volume was still open.
killed_on_n2() { NODE=n2 boot && n2_has 1 && : >/run/calls; }

pve_reset
rm -rf /etc/pve/qemu-server/*.conf
detour-proxmox enable >/dev/null
gone_says 0
: >/run/open-n1
echo 'scsi0: san:vm-101-disk-0,size=4M' >/etc/pve/qemu-server/101.conf
killed_on_n2
waits "a killed guest's start on another node" 'node n2 still has vm-101-disk-0 open' n2_has boot 101
: >/run/calls
boot
is "its next start asks no node" "$? $(calls '^on-node') $(marked)" "0 0 101@n1"

killed_on_n2
check_fails "a task that cannot wait fails, and names the way out" "delete $marks/101@n2" \
    timeout 30 pve-call task locked boot 101
PVE_MIGRATED_FROM=n2 check "an incoming migration does not wait" boot
sed -i 's/n2 1/n2 0/' /run/members
check "an offline node is left to detourctl gone" boot
sed -i 's/0$/1/' /run/members
touch /run/bare-n2
n2_has 0
waits "while an online node does not answer, a start" 'node n2: cannot list' "rm /run/bare-n2" boot 101

killed_on_n2
install -D /dev/stdin /etc/pve/nodes/n2/qemu-server/102.conf <<<'scsi1: san:vm-101-disk-0,shared=1'
check "a volume may be open for another guest there" boot
rm -r /etc/pve/nodes $marks

pvesm status >/dev/null
is "a status call marks a guest that has started earlier" "$(marked)" 101@n1
rm /etc/pve/qemu-server/101.conf
echo vg-vm--101--disk--0:1 >/run/open-n1
pvesm status >/dev/null
is "the mark stays while the guest that has left has a volume open" "$(marked)" 101@n1
echo vg-vm--101--disk--0:0 >/run/open-n1
pvesm status >/dev/null
is "and no longer" "$(marked)" ""
boot
detour-proxmox disable >/dev/null
check "the whole way back removes the marks" test ! -e $marks

# ---- is-off --------------------------------------------------------------------

is_off() {
    pve_program ipmitool "$1"
    sh "$PVE_TOP/deploy/examples/is-off" "${2-h2}" >/dev/null 2>&1 && echo off || echo no
}
is "is-off: only a BMC that reports no power means off" "$(
    is_off 'echo Chassis Power is off'
    is_off 'echo Chassis Power is on'
    is_off 'echo Unable to establish a session; exit 1'
    is_off 'echo Chassis Power is off' unknown
)" $'off\nno\nno\nno'

tap_end
