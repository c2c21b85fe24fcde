#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: deploy; needs: root namespaces ansible-playbook
# The playbook's preview for good and bad inventories.  The host is this machine,
# in namespaces with a layer over /etc.
set -u

cd "$(dirname "$0")/../.." || exit 1
. tests/lib/tap.sh
if [[ ! ${INSIDE-} ]]; then
    unshare --net --mount true 2>/dev/null || skip_all "not root"
    INSIDE=1 exec unshare --net --mount bash "$0"
fi
dir=$(mktemp -d "${TMPDIR:-/tmp}/inventory.XXXXXX") || exit 1
trap 'umount -l /etc "$dir"; rmdir "$dir"' EXIT
{
    mount -t tmpfs test "$dir" && mkdir "$dir"/{upper,work,debs,site} &&
        mount -t overlay etc -o "lowerdir=/etc,upperdir=$dir/upper,workdir=$dir/work" /etc &&
        mount -t tmpfs run /run && mount -t sysfs sys /sys &&
        ip link add store type veth peer name other && ip link set store up &&
        ip address add 192.0.2.1/24 dev store
} || skip_all "no overlay file system or veth here"
rm -rf /etc/detour
truncate -s 16M "$dir"/{lun,other} && touch "$dir/debs/detour-tools_1_all.deb"
PATH=$(realpath "${BUILD:-build}"):$PWD/deploy:$PATH
export HOME=$dir LC_ALL=C.UTF-8 ANSIBLE_REMOTE_TMP=$dir/tmp ANSIBLE_PIPELINING=1

# preview LUN-KEYS [OPTION...]
preview() {
    cat >"$dir/site/hosts.yml" <<END
detour:
  hosts:
    h1: {detour_number: ${number-1}}
  vars:
    detour_addresses: ["{{ ansible_facts.store.ipv4.address }}"]
    detour_luns: {vmstore: {fence: drain, $1}}
END
    ansible-playbook --check --diff --connection local -e ansible_become=false \
        -e ansible_python_interpreter=/usr/bin/python3 -e "detour_packages=$dir/debs" \
        -i "$dir/site" deploy/ansible/detour.yml "${@:2}" </dev/null
}

preview "device: $dir/lun" >"$dir/said" 2>&1
is "a preview succeeds" "$? $(grep '^fatal\|^failed' "$dir/said")" "0 "
check "the address comes from a fact" grep -qx '+address = 192.0.2.1' "$dir/said"
check "it includes multipath and LVM" \
    grep -q '^ok: .h1' <(grep -A1 'Write the multipath and LVM settings' "$dir/said")

# pki - the default directory of the CA.
pki() {
    ansible h1 -i "$dir/site/hosts.yml" -e @deploy/ansible/roles/detour/defaults/main.yml \
        -m debug -a var=detour_pki_dir </dev/null | grep -o 'site/[^"]*'
}
is "a new CA is hidden from the inventory" "$(pki)" site/.detour-pki
install -D /dev/null "$dir/site/detour-pki/ca-cert.pem"
is "an existing one is found" "$(pki)" site/detour-pki
rm -r "$dir/site/detour-pki"

check_fails "a mistyped group" 'no hosts in the group detuor' \
    preview "device: $dir/lun" -e detour_group=detuor
number=010 check_fails "a value that YAML retypes" 'hosts.yml:3: YAML reads 010 as 8' \
    preview "device: $dir/lun"
check_fails "a mistyped key" '"The inventory gives an invalid detour.conf: [^/]*devcie' \
    preview "devcie: $dir/lun"
check_fails "a missing device" 'nothing does not exist on h1' preview "device: $dir/nothing"

mkdir /etc/detour
printf '%s\n' '[cluster]' name=detour number=1 '[host h1]' number=1 address=192.0.2.1 \
    '[self]' host=h1 '[lun vmstore]' "device=$dir/lun" fence=drain >/etc/detour/detour.conf
check_fails "another device under running services" "device = $dir/lun on this host" \
    preview "device: $dir/other"

tap_end
