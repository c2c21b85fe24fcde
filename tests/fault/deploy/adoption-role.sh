#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: root namespaces
# The Ansible role from day to day, with Debian's Ansible over ssh.
#
# Goal: a preview, bad input and a second run change nothing.  A host and a LUN are
# added and removed, certificates are renewed and the packages upgraded, while a
# verifying load on h1 sees no error.  A closed firewall is named, an unwanted block
# device stops, and vhost-user disks are reloaded and restarted like plugins.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
# shellcheck source=tests/lib/adoption.sh
. "$LAB_LIB/adoption.sh"
# shellcheck source=tests/lib/faults.sh
. "$LAB_LIB/faults.sh"
adoption_enter "$@"

# describe [H3'S VARIABLES [THE SECOND LUN'S KEYS]] - the inventory.
describe() {
    inventory <<END
detour:
  hosts:
    h1: {detour_number: 1, detour_addresses: [10.0.1.1, 10.0.2.1]}
    h2: {detour_number: 2}
    ${1:+"h3: {detour_number: 3, detour_addresses: [10.0.1.3], $1}"}
  vars:
    ansible_user: root
    detour_packages: /root/detour/build/deb
    detour_luns:
      vmstore:
        device: /dev/mapper/vmstore
        reserve: auto
        failback_after: 1s
      ${2:+"second: {device: '$(lun_device 2)', block_device: false, hosts: [h1, h2], $2}"}
END
}

# refused NAME REGEX [OPTION...] - the playbook fails, and changes nothing.
refused() {
    local before
    before=$(fingerprint)
    check_fails "refused: $1" "$2" playbook "${@:3}"
    is "and nothing changed" "$(fingerprint)" "$before"
}

# runs NAME [OPTION...]
runs() {
    playbook "${@:2}" >>"$LAB_DIR/log/ansible" || lab_failed "the playbook: $1"
    pass "$1"
}

sections() {
    machine "$1" detourctl config | sed -nE 's/^\[(host|lun) (.*)\]/\2/p' | xargs
}
sum() { cksum <"$(root_of "$1")/$2"; }
granted_to() { machine "$1" systemctl show --value --property Group "detour-plugin@$2"; }
plugin_pid() { field "plugin-$1-vm" .pid; }

# disk_start HOST LUN - the vhost-user disk vm7.
disk_start() {
    on "$1" "mkdir -p /etc/detour/vhost && echo 'lun = $2' >/etc/detour/vhost/vm7.conf &&
        systemctl start detour-vhost@vm7" && within 30000 test -S "$LAB_RUN/$1/vm7.vhost" && return
    lab_failed "the vhost-user disk does not start"
}
disk_pid() { machine h1 systemctl show --value --property MainPID detour-vhost@vm7; }
disk_peers() {
    machine h1 detourctl --json --client vm7 status | jq -r '.processes[].answer.peers[]?.host' | xargs
}

# disk_user [,OPTION] - a QEMU on h1 connects to vm7, instead of the previous one.
disk_user() {
    on h1 "[ ! -e qemu.pid ] || { kill \$(cat qemu.pid) && while [ -e qemu.pid ]; do sleep 0.1; done; }
        qemu-system-x86_64 -S -nodefaults -display none -daemonize -pidfile /root/qemu.pid \
            -object memory-backend-memfd,id=ram,size=128M,share=on -machine memory-backend=ram \
            -device vhost-user-blk-pci,chardev=disk \
            -chardev socket,id=disk,path=/run/detour/vm7.vhost${1-}" ||
        lab_failed "QEMU does not connect to the vhost-user disk"
}

# newer_packages - the same files under a higher version.
newer_packages() {
    local package tree=$LAB_DIR/package version
    version=$(dpkg-deb --field "$BUILD"/deb/detour-tools_*.deb Version)
    for package in "$(root_of admin)"/root/detour/build/deb/*.deb; do
        dpkg-deb --raw-extract "$package" "$tree" &&
            sed -i "s/$version/&+1/g" "$tree/DEBIAN/control" && rm "$package" &&
            dpkg-deb -Znone --build "$tree" "${package%/*}" && rm -r "$tree" || return 1
    done
}

adoption_up
san_lun 2
machine h2 ip route add default dev net1
on admin 'apt-get install --yes --no-install-recommends ./detour/build/deb/detour-tools_*' \
    >"$LAB_DIR/log/apt" || lab_failed "detour-tools is not installed"

describe
before=$(fingerprint)
runs "a preview on bare hosts" --check --diff
check "it shows detour.conf" grep -q '^+\[lun vmstore\]' "$SAID"
is "and changes nothing" "$(fingerprint)" "$before"
refused "a bad value" "number: " -e detour_cluster_number=many
old=$(root_of admin)/root/detour/build/deb/detour-tools_0.0.9_all.deb
touch "$old"
refused "a relative path" 'pki is not an absolute path' -e detour_pki_dir=pki
check "and two versions of a package" grep -q 'several versions' "$SAID"
rm "$old"
refused "an array's result that is missing" 'not found: /var/lib/detour/arrays' \
    -e detour_arrays_from=h1

filter h2 in net1 tcp dport 10810 drop
check_fails "a closed firewall is named" 'cannot reach the proxy of h2: open TCP ports' playbook
filter_off h2
machine h1 systemctl enable --now --no-block detour-device@vmstore 2>/dev/null
runs "two hosts are installed"
is "block_device: false stops and disables that unit" \
    "$(on h1 'systemctl is-active detour-device@vmstore; systemctl is-enabled detour-device@vmstore' |
        sed s/failed/inactive/ | xargs)" "inactive disabled"
is "a missing address is found" \
    "$(machine h1 detourctl config | grep -c '^address = 10.0.1.2 ')" 1
is "no host's key is on the control node" \
    "$(cd "$(root_of admin)/root/.detour-pki" && grep -rl 'PRIVATE KEY' .)" ./ca-key.pem
before=$(fingerprint)
runs "a second run"
is "it changes nothing" "$(changes) $(fingerprint)" "0 $before"
refused "another cluster number" 'with the number' -e detour_cluster_number=2
refused "another CA" 'is not from' -e detour_pki_dir=/root/other
refused "uninstalling from a reserved LUN" 'is reserved' -e detour_state=absent

vm_start h1 || lab_failed "QEMU does not connect"
load_start h1 --rate 20 --depth 4
disk_start h1 vmstore
disk=$(disk_pid)
printf 'ACME\tArray\t1.0\tfit\t2026-12-30\n' >"$(root_of h1)/var/lib/detour/arrays"
key=$(sum h1 etc/detour/key.pem) certificate=$(sum h1 etc/detour/cert.pem)
pid=$(plugin_pid h1)
describe "detour_state: present" "state: present, socket_group: libvirt-qemu"
mkdir "$(root_of h2)/var/lib/detour/arrays"
check_fails "a run fails on h2 between detour.conf and the reload" 'fatal: .h2' \
    playbook -e detour_arrays_from=h1
rmdir "$(root_of h2)/var/lib/detour/arrays"
runs "a host and a LUN are added" -e detour_renew_certificates=true -e detour_arrays_from=h1
is "h1 knows both" "$(sections h1)" "h1 h2 h3 second vmstore"
check "the new host stands by for h1" within 30000 peer_serves h1 h3
check "and for h2, which the next run has reloaded" within 30000 peer_serves h2 h3
is "only the LUN's hosts serve it" "$(for h in "${CLUSTER[@]}"; do
    machine "$h" systemctl is-active detour-plugin@second
done | xargs)" "active active inactive"
is "the inventory grants the sockets" "$(granted_to h1 vmstore) $(granted_to h1 second)" "libvirt-qemu libvirt-qemu"
is "the plugin was not restarted" "$(plugin_pid h1)" "$pid"
is "the vhost-user disk was reloaded" "$(disk_pid) $(disk_peers)" "$disk h2 h3"
check "the certificate is new" test "$(sum h1 etc/detour/cert.pem)" != "$certificate"
is "for the same key" "$(sum h1 etc/detour/key.pem)" "$key"
is "the array's result is copied" "$(sum h3 var/lib/detour/arrays)" \
    "$(sum h1 var/lib/detour/arrays)"

describe "detour_state: absent" "state: absent"
LAB_LUN=second vm_start h2 || lab_failed "QEMU does not connect"
refused "removing a LUN under a VM" 'VMs use the socket'
lab_kill vm-h2 TERM
disk_start h2 second
refused "or under a vhost-user disk" 'detour-vhost@vm7.service uses this LUN'
machine h2 systemctl stop detour-vhost@vm7
# As the upgrade to 0.7.0 has stored it.
printf '[Service]\nGroup=kvm\n' \
    >"$(root_of h1)/etc/systemd/system/detour-plugin@second.service.d/00-socket-group.conf"
runs "both are removed"
is "the vhost-user disk has forgotten h3" "$(disk_peers)" h2
is "h1 knows neither" "$(sections h1)" "h1 h2 vmstore"
is "a later LUN of that name inherits no grant" \
    "$(machine h1 systemctl show --property Group detour-plugin@second)" Group=
is "nothing of detour is left on h3" "$(CLUSTER=(h3) && fingerprint | grep detour)" ""
check "h3's certificate is revoked" machine h1 sh -c \
    'openssl crl -in /etc/detour/ca-crl.pem -noout -text | grep "Serial Number"'
expect_io h1

pid=$(plugin_pid h1)
hook=$(root_of h1)/etc/libvirt/hooks/qemu.d/detour
check "the libvirt hook is linked" test -L "$hook"
newer_packages >"$LAB_DIR/log/packages" || lab_failed "no newer packages"
disk=$(disk_pid)
disk_user
check_fails "an upgrade stops at a vhost-user disk that would not reconnect" \
    'vm7 without a reconnect' playbook
is "and has restarted no plugin" "$(plugin_pid h1) $(disk_pid)" "$pid $disk"
disk_user ,reconnect=1
sed -i /socket_group/d "$(root_of admin)/root/inventory.yml"
runs "an upgrade" -e detour_libvirt_hook=false
is "without socket_group, the socket is root's again" "$(stat -c %g "$LAB_RUN/h1/vmstore.fast")" 0
check "h1 has the new packages" machine h1 sh -c 'dpkg-query --show detour-proxy | grep "+1$"'
check "its plugin was restarted" test "$(plugin_pid h1)" != "$pid"
check "so was its vhost-user disk" test "$(disk_pid)" != "$disk"
check "h2 stands by for h1" within 30000 peer_serves h1 h2
check "the hook can be turned off" test ! -L "$hook"
runs "a preview afterwards" --check --diff -e detour_libvirt_hook=false
is "it finds nothing to change" "$(changes)" 0
expect_io h1
expect_no_error h1
machines_off
lab_end
