#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: deploy; needs: root namespaces
# Three bare Debian hosts, and what docs/libvirt.md has an administrator do there.
#
# Goal: apt installs the packages, and nothing runs before it is configured; the
# hosts then run from what was installed: a loses the SAN, its VM sees a pause,
# and comes home.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
# shellcheck source=tests/lib/machines.sh
. "$LAB_LIB/machines.sh"
if [[ ! ${LAB_DIR-} && ${MACHINE_SUITE-} ]]; then
    set_up machines_possible
    set_up machine_packages_from_git "$MACHINE_CACHE/deb"
    set_up machines_possible "$MACHINE_CACHE"/deb/*.deb
elif [[ ! ${LAB_DIR-} ]]; then
    set_up machine_packages
    set_up machines_possible "$BUILD"/deb/*.deb
fi
lab_enter "$@"

lab_up
for h in "${LAB_HOSTS[@]}"; do
    machine_boot "$h" || lab_failed "machine $h does not start"
done

# ours HOST - the units of detour that run or are to run at the next boot
ours() {
    machine "$1" systemctl list-units --plain --no-legend 'detour-*'
    machine "$1" systemctl list-unit-files --state=enabled --no-legend 'detour-*'
}
for h in "${LAB_HOSTS[@]}"; do
    check "apt installs the packages on $h" machine "$h" sh -c \
        'apt-get --yes --no-install-recommends install /packages/*.deb'
done
is "nothing runs, or will, before there is a configuration" "$(ours a)" ""
machine a systemctl preset detour-proxy detour-health 2>/dev/null
is "nor at the first boot of an image" "$(ours a)" ""
hook=/etc/libvirt/hooks/qemu.d/detour
check "libvirt has the hook, which lets VMs start meanwhile" machine a sh -c "$hook vm prepare begin - </dev/null"

for h in "${LAB_HOSTS[@]}"; do
    machine_config "$h"
    check "its units start on $h" machine "$h" systemctl enable --now \
        detour-proxy "detour-plugin@$LAB_LUN" detour-health
done
for h in "${LAB_HOSTS[@]}"; do
    check "$h has two peers that stand by" eventually peers_serve "$h"
done
check "detourctl finds all well" eventually machine a detourctl status

machine b sed -i.good 's/^fence/fenze/' /etc/detour/detour.conf
for unit in detour-proxy "detour-plugin@$LAB_LUN" detour-health; do
    check_fails "a refused reload of $unit fails" '' machine b systemctl reload "$unit"
    check "it keeps running, and systemctl status has the reason" eventually machine b sh -c \
        "systemctl is-active $unit && systemctl status --full $unit | grep 'detour.conf:[0-9]*: no such key'"
done
machine b mv /etc/detour/detour.conf{.good,}
check "the corrected file is loaded" machine b systemctl reload \
    detour-proxy "detour-plugin@$LAB_LUN" detour-health

vm_start a || lab_failed "QEMU does not connect"
load_start a
black_hole a
expect_route a "redirected *"
expect_io a
load_mark a outage
heal_paths a
expect_route a local
expect_no_error a
lab_kill vm-a TERM

for h in "${LAB_HOSTS[@]}"; do
    machine "$h" systemctl stop "detour-plugin@$LAB_LUN" detour-proxy
done
check "the LUN is given back" machine a detourctl release "$LAB_LUN" "${LAB_HOSTS[@]:1}"
check "a plain initiator writes to it" in_host b qemu-io -f raw -c 'write 0 4k' \
    "iscsi://$(address san san1)/$LAB_IQN/1"
for h in "${LAB_HOSTS[@]}"; do
    is "no unit failed on $h" "$(machine "$h" systemctl --failed --plain --no-legend)" ""
done
check "a purge removes the hook" machine a sh -c "dpkg --purge detour-health && ! ls $hook"
machines_off
lab_end
