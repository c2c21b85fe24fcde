#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: deploy; needs: root namespaces
# Packages from the tarball of "make dist" replace those of the last release under
# load, and are rolled back, with the commands of docs/upgrade.md.  Then
# one host is upgraded again, and the other one pretends to have a release that is too old.
#
# Goal: no VM sees an error.  After each host's turn, its processes have the new
# version, and its VM can be redirected through the host of the other version.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
# shellcheck source=tests/lib/machines.sh
. "$LAB_LIB/machines.sh"
# shellcheck source=tests/lib/release.sh
. "$LAB_LIB/release.sh"
LAB_HOSTS=(a b)

old=$RELEASE_PACKAGES new=$DIST_PACKAGES

if [[ ! ${LAB_DIR-} ]]; then
    set_up release_packages
    set_up machines_possible "$old"/build/deb/*.deb
    set_up machines_possible "$new"/build/deb/*.deb
fi
lab_enter "$@"

# offer HOST TREE - its packages are in /root/build/deb there.
offer() {
    local dir=$LAB_DIR/machine-$1/root/root/build/deb
    rm -rf "$dir" && mkdir -p "$dir" && cp "$2"/build/deb/*.deb "$dir"
}

versions() {
    machine "$1" detourctl --json status | jq -r '.processes[].answer.version' | xargs
}

# turn HOST PEER TREE VERSION [APT-OPTION]
turn() {
    offer "$1" "$3"
    check "$1 gets $4" machine "$1" bash -exc "cd /root && $(upgrade_commands "${5-}")"
    expect_io "$1"
    check "detourctl status succeeds" within 30000 machine "$1" detourctl status
    is "plugin and proxy run that version" "$(versions "$1")" "$4 $4"
    is "the units run, and start with the machine" "$(
        machine "$1" systemctl is-active "${units[@]}" | uniq
        machine "$1" systemctl is-enabled "${units[@]}" | uniq
    )" $'active\nenabled'
    through "$1" "$2"
    through "$2" "$1"
}

# through HOST PEER
through() {
    check "$2 stands by for $1" within 30000 peers_serve "$1"
    machine "$1" detourctl redirect "$LAB_LUN" >/dev/null
    expect_route "$1" "redirected $2" 30000
    expect_io "$1"
    machine "$1" detourctl return "$LAB_LUN" >/dev/null
    expect_route "$1" local 30000
}

units=(detour-proxy "detour-plugin@$LAB_LUN" detour-health)
old_version=$(sed -n 's/^VERSION *:= *//p' "$old/Makefile")
lab_up
for h in "${LAB_HOSTS[@]}"; do
    machine_boot "$h" || lab_failed "machine $h does not start"
    { offer "$h" "$old" &&
        machine "$h" sh -c 'apt-get --yes --no-install-recommends install /root/build/deb/*.deb' &&
        machine_config "$h" && machine "$h" systemctl enable --now "${units[@]}"; } \
        >"$LAB_DIR/log/apt-$h" 2>&1 || lab_failed "$h does not run the release"
done
for h in "${LAB_HOSTS[@]}"; do
    check "$h has a peer that stands by" within 30000 peers_serve "$h"
    is "$h runs the release" "$(versions "$h")" "$old_version $old_version"
    vm_start "$h" || lab_failed "QEMU does not connect"
    load_start "$h" --rate 100
done

turn a b "$new" "$(<"$new/.version")"
turn b a "$new" "$(<"$new/.version")"
hook=/etc/libvirt/hooks/qemu.d/detour
check "libvirt's hook is still linked" machine a test -L $hook
turn a b "$old" "$old_version" --allow-downgrades
check "libvirt's hook runs after the rollback" machine a $hook vm stopped end -
turn b a "$old" "$old_version" --allow-downgrades
turn a b "$new" "$(<"$new/.version")"

for h in "${LAB_HOSTS[@]}"; do
    expect_no_error "$h"
done

# shellcheck disable=SC2016 # for dpkg-query
installed() { machine b dpkg-query --show --showformat '${db:Status-Abbrev}${Version}\n' '*detour*' | sort -u; }
upgrade_b() { machine b sh -c 'apt-get --yes --no-install-recommends install /root/build/deb/*.deb' 2>&1; }
offer b "$new"
before=$(installed)
printf '%s\n' '#!/bin/sh' 'echo detourctl 0.0.9' >"$LAB_DIR/machine-b/root/usr/sbin/detourctl"
said=$(upgrade_b)
is "an upgrade from a release that is too old fails while units run" $? 100
is "and changes no package" "$(installed)" "$before"
is "the units keep running" "$(machine b systemctl is-active "${units[@]}" | uniq)" active
lab_kill vm-b TERM
check "the message's command stops them" machine b sh -ec \
    "$(grep -m 1 -o 'systemctl stop detour-[^[:cntrl:]]*' <<<"$said" || echo false)"
check "the upgrade then succeeds" upgrade_b
is "and installs all packages" "$(installed)" \
    "ii $(dpkg-deb --field "$new"/build/deb/detour-tools_*.deb Version)"
machines_off
lab_end
