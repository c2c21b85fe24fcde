#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: deploy
# subject: Makefile deploy debian docs
# What make builds is of one version and with the flags that it was told; what
# make install puts somewhere make uninstall takes away.
set -u

cd "$(dirname "$0")/../.." || exit 1
. tests/lib/tap.sh

dir=$(mktemp -d "${TMPDIR:-/tmp}/install.XXXXXX") || exit 1
trap 'rm -rf "$dir"' EXIT
# MAKELEVEL: it installs no packages
run_make() { env -u MAKEFLAGS -u CFLAGS -u CPPFLAGS -u LDFLAGS MAKELEVEL=1 make "$@"; }

# compiles ARGUMENT... - how many objects of one make compiles
compiles() {
    run_make "BUILD=$dir/build" "$dir/build/common/log.o" V=1 SANITIZE= "$@" >"$dir/log" 2>&1 ||
        cat "$dir/log" >&2
    grep -c -- ' -c -o ' "$dir/log"
}
is "an object is compiled" "$(compiles)" 1
is "once" "$(compiles)" 0
touch -r "$dir/build/flags" "$dir/time" && echo >>"$dir/build/flags" && touch -r "$dir/time" "$dir/build/flags"
is "also if make reads the recorded flags with a final newline" "$(compiles)" 0
is "anew for another version" "$(compiles VERSION=9.9)" 1
is "and for another flag" "$(compiles VERSION=9.9 CFLAGS=-O1)" 1
is "which takes none of ours away" \
    "$(grep -Eo -- ' -(fPIC|fstack-protector-strong|O1)' "$dir/log" | xargs)" \
    "-fstack-protector-strong -fPIC -O1"
is "warnings as errors make no other object" \
    "$(compiles VERSION=9.9 CFLAGS=-O1 WERROR=1)" 0

there() { (cd "$dir/root" && find . ! -type d | sort); }
to_root() { run_make "BUILD=${BUILD:-build}" "DESTDIR=$dir/root" "$@"; }
mkdir -p "$dir/root/usr/local/sbin" "$dir/root/etc/detour"
touch "$dir/root/usr/local/sbin/other" "$dir/root/etc/detour/detour.conf"
before=$(there)
check "make install" to_root install
is "with the licence and the manual" \
    "$(there | grep -cE '/doc/detour/(LICENSE|README.md|docs/libvirt.md)$')" 3
is "the installed pages link to pages that exist" \
    "$(python3 tests/lib/manual.py - links "$dir"/root/usr/local/share/doc/detour/docs/*.md 2>&1)" ""
is "with the option that makes lpfc wait for its aborts" \
    "$(grep ^options "$dir/root/usr/local/lib/modprobe.d/detour.conf")" "options lpfc lpfc_fcp_wait_abts_rsp=1"
version=$("$dir/root/usr/local/sbin/detourctl" --version | cut -d' ' -f2)
for program in "$dir"/root/usr/{sbin,local/sbin,local/lib/nagios/plugins}/*detour*; do
    is "${program##*/} reports the version" "$("$program" --version)" "${program##*/} $version"
done
is "so does detour-proxmox, without the commit" \
    "$(deploy/proxmox/detour-proxmox --version)" "detour-proxmox ${version%%[~+]*}"
attaches() { run_make --dry-run --old-file=all "BUILD=${BUILD:-build}" "PREFIX=$1" install | grep -c -- --attach; }
is "a first installation attaches the VM hook" "$(attaches "$dir/none")" 1
is "an upgrade does not" "$(attaches "$dir/root/usr/local")" 0
rm -r "$dir/root/usr/local/share/doc/detour/docs" # as an older version has it
hook=$dir/root/etc/libvirt/hooks/qemu.d/detour
mkdir -p "${hook%/*}" && ln -s /usr/sbin/detour-vm-hook "$hook"
check "make uninstall" to_root uninstall
check "leaves no dangling link to the hook" test -x "$hook" -a ! -L "$hook"
check "but a script that lets VMs start" "$hook" vm started
rm "$hook"
is "takes away what it had put there, and nothing else" "$(there)" "$before"
is "with its folders" "$(find "$dir/root/usr" -name '*detour*')" ""

tap_end
