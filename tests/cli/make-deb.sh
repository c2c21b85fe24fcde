#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: deploy; needs: dpkg-buildpackage
# What a Debian maintainer looks at: make deb, lintian, and what is in each.
set -u

cd "$(dirname "$0")/../.." || exit 1
. tests/lib/tap.sh

deploy/install-deps --check build deb 2>/dev/null ||
    skip_all "a build dependency of the packages is not installed"
dir=$(mktemp -d "${TMPDIR:-/tmp}/make-deb.XXXXXX") || exit 1
trap 'rm -rf "$dir"' EXIT

check "make deb" env -u MAKEFLAGS make deb "BUILD=$dir"
holds() { dpkg-deb --contents "$dir"/deb/"$1"_*.deb | grep -c -- "$2"; }
is "the plugin lies where this nbdkit looks" \
    "$(holds nbdkit-plugin-detour "$(pkg-config --variable=plugindir nbdkit)/")" 2
is "each daemon has its unit" \
    "$(for p in nbdkit-plugin-detour detour-proxy detour-health; do
        holds "$p" '/systemd/system/detour-.*\.service$'
    done | xargs)" "6 1 1"
is "the storage plugin and the AppArmor rule lie where they are read" \
    "$(holds detour-proxmox /usr/share/perl5/PVE/Storage/Custom/DetourPlugin.pm
        holds nbdkit-plugin-detour /etc/apparmor.d/abstractions/libvirt-qemu.d/detour)" $'1\n1'
is "the initramfs gets the option of lpfc" \
    "$(holds nbdkit-plugin-detour /usr/lib/modprobe.d/detour.conf
        dpkg-deb --info "$dir"/deb/nbdkit-plugin-detour_*.deb triggers | grep -c ' update-initramfs$')" $'1\n1'
is "each package checks before an upgrade" "$(for deb in "$dir"/deb/*.deb; do
    dpkg-deb --info "$deb" preinst | grep -c 'too old for an upgrade'
done | xargs)" "1 1 1 1 1 1"

for deb in "$dir"/deb/*.deb; do dpkg-deb --extract "$deb" "$dir/root"; done
compiler_files=$(realpath "$($(deploy/compiler) -print-file-name=include)/../../../..")
is "no program has a library path of its own, or names the compiler's files" \
    "$(find "$dir/root" -type f -exec readelf --dynamic {} + 2>/dev/null | grep -E 'R(UN)?PATH'
        grep -rlF "$compiler_files/gcc" "$dir/root")" ""
if command -v lintian >/dev/null; then
    is "lintian has nothing to say" \
        "$(lintian --fail-on none --tag-display-limit 0 "$dir"/deb/*.deb)" ""
fi

tap_end
