#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: deploy; needs: root namespaces
# apt and dpkg on a bare Debian that needs detour to reach its storage.
#
# Goal: each way to remove the packages is refused before the first one goes, and the
# message names the remedy.  Installing them again is not refused.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
# shellcheck source=tests/lib/machines.sh
. "$LAB_LIB/machines.sh"
LAB_HOSTS=(a)
if [[ ! ${LAB_DIR-} ]]; then
    set_up machine_packages
    set_up machines_possible "$BUILD"/deb/*.deb
fi
lab_enter "$@"

on() { machine a bash -ec "$1"; }
installed() { on "dpkg-query --show --showformat '\${db:Status-Abbrev}\n' $all nbdkit" | grep -c '^.i'; }
all="detour-proxmox detour-health detour-proxy nbdkit-plugin-detour detour-tools"
install='apt-get --yes --no-install-recommends --reinstall install /packages/*.deb'

# refused_for FILE TEXT REGEX
refused_for() {
    on "mkdir -p ${1%/*}; echo '$2' >$1"
    check_fails "$1 stops the removal" "$3" on "apt-get --yes remove $all"
    on "rm $1"
}

{ net_up && machine_boot a && on "$install; rm /var/lib/apt/lists/*_*"; } >"$LAB_DIR/log/apt" 2>&1 ||
    lab_failed "a does not get the packages"

own='# Written by detourctl init, which replaces this file.'
refused_for /etc/multipath/conf.d/zz-detour.conf "$own" 'detourctl init --undo'
refused_for /etc/udev/rules.d/68-detour-lvm.rules "$own" 'detourctl init --undo'
refused_for /etc/lvm/lvm.conf 'filter = [ "a|^/dev/detour/|", "r|.*|" ]' 'your own filter'
refused_for /etc/fstab '/dev/detour/data /srv xfs _netdev' 'fstab names'
refused_for /var/lib/detour/data@.reserved '' 'detourctl release'
on 'systemctl --quiet enable detour-plugin@data'
for command in "apt-get --yes purge detour-tools" "apt-get --yes remove nbdkit" \
    "dpkg --remove --force-depends "{detour-proxy,nbdkit-plugin-detour,detour-tools}; do
    check_fails "an enabled plugin stops $command" 'detour-plugin@data.service is enabled' on "$command"
done
refused_for /etc/detour/detour.conf '# Written by the Ansible role' 'detour_state=absent'
on 'mkdir /etc/pve'
refused_for /etc/detour/detour.conf '' 'run: detour-proxmox remove'
is "no package has gone" "$(installed)" 6

check "they can be replaced" on "$install"
check "those that no boot needs can go" on 'apt-get --yes remove detour-health detour-proxmox'
check "the administrator can overrule the check" on 'DETOUR_FORCE_REMOVAL=yes apt-get --yes remove detour-proxy'
on 'systemctl --quiet disable detour-plugin@data'
check "the state directory becomes a mount point" \
    on 'mount -t tmpfs state /var/lib/detour && touch /var/lib/detour/arrays'
check "all can go once nothing needs them" on 'apt-get --yes purge detour-tools'
is "a state directory that is a mount point is emptied" "$(on 'ls -A /var/lib/detour')" ""
machines_off
lab_end
