#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: guest libvirtd virsh
# Verifying VMs that libvirt confines with AppArmor, through a failover:
# tests/lab/inside/apparmor.sh.  The guest gets Debian's profiles and our rule.
top=$(realpath "$(dirname "$0")/../../..")
# shellcheck source=tests/lib/guest.sh
. "$top/tests/lib/guest.sh"

helper=/usr/lib/libvirt/virt-aa-helper
[[ -x $helper ]] || { echo "libvirt is not installed" && exit 77; }
work=$(mktemp -d "${TMPDIR:-/tmp}/apparmor.XXXXXX") && cd "$work" || exit 1
# The profiles are in libvirt-daemon-system or in the driver, by the release.
guest_apt apt-get download apparmor libvirt-daemon-{system,driver-qemu} >/dev/null ||
    { echo "AppArmor is not installed, and cannot be downloaded" && exit 77; }
for package in *.deb; do
    dpkg-deb --extract "$package" root
done
install -D -m 644 -t root/etc/apparmor.d/abstractions/libvirt-qemu.d "$top/deploy/apparmor/detour"
tar -C root -cf profiles.tar etc/apparmor.d etc/apparmor
find root -name 'features' -path '*apparmor-features*' -exec cp {} features \;

LAB_FILES="$work/profiles.tar:/lab/profiles.tar $helper
    $work/$(find root -name apparmor_parser -type f):/sbin/apparmor_parser"
[[ ! -e features ]] || LAB_FILES+=" $work/features:/usr/share/apparmor-features/features"
export LAB_FILES LAB_SCENARIOS=apparmor
exec bash "$top/tests/fault/vm/libvirt-device.sh"
