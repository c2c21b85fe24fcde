#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: deploy; needs: root namespaces
# Hosts with the last release, of "make install", get the packages under load.
#
# Goal: a has it in /usr, b in /usr/local; each is upgraded as docs/upgrade.md
# says while its VM writes, and beside a host of the other version.  No error, and
# afterwards every process is of this version, and starts with the machine.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
# shellcheck source=tests/lib/machines.sh
. "$LAB_LIB/machines.sh"
# shellcheck source=tests/lib/release.sh
. "$LAB_LIB/release.sh"
LAB_HOSTS=(a b)

release_needed
if [[ ! ${LAB_DIR-} ]]; then
    set_up machine_packages
    set_up machines_possible "$BUILD"/deb/*.deb
fi
lab_enter "$@"

root() { echo "$LAB_DIR/machine-$1/root"; }
# in_tree FOLDER HOST TARGET PREFIX - make install or uninstall there
in_tree() {
    env -u BUILD -u MAKEFLAGS make -C "$1" "$3" "DESTDIR=$(root "$2")" "PREFIX=$4"
}
version_of() { "$1/detourctl" --version | sed 's/.* //'; }
versions() {
    machine "$1" detourctl --json status |
        jq -r '.processes[].answer.version' | sort | uniq -c | xargs
}
begin_old() {
    cp "$RELEASE_TREE/deploy/install-deps" "$(root "$1")/root/"
    machine "$1" /root/install-deps run && in_tree "$RELEASE_TREE" "$1" install "$2" &&
        machine "$1" systemd-sysusers && machine_config "$1" &&
        machine "$1" systemctl daemon-reload &&
        machine "$1" systemctl enable --now \
            detour-proxy "detour-plugin@$LAB_LUN" detour-health
}
packages() {
    machine "$1" sh -c \
        'apt-get --yes --no-install-recommends install /packages/*.deb' \
        >"$LAB_DIR/log/apt-$1" 2>&1
}

lab_up
for h in "${LAB_HOSTS[@]}"; do
    machine_boot "$h" || lab_failed "machine $h does not start"
done
begin_old a /usr >"$LAB_DIR/log/old-a" 2>&1 &
installing=$!
check "b has the release in /usr/local" begin_old b /usr/local
wait "$installing"
is "a has it in /usr" $? 0
for h in "${LAB_HOSTS[@]}"; do
    check "$h has a peer that stands by" eventually peers_serve "$h"
    is "$h runs the release" "$(versions "$h")" "2 $(version_of "$RELEASE_TREE/build")"
    vm_start "$h" || lab_failed "QEMU does not connect"
    load_start "$h"
done

check "a gets the packages" packages a
check "they name the plugin that goes on with the old version" \
    grep -q "^  detour-plugin@$LAB_LUN.service" "$LAB_DIR/log/apt-a"
check "its plugin is restarted" machine a systemctl restart "detour-plugin@$LAB_LUN"
expect_io a

check "b loses what was in /usr/local" in_tree "$LAB_TOP" b uninstall /usr/local
check "b gets the packages" packages b
check "its plugin is restarted too" machine b systemctl restart "detour-plugin@$LAB_LUN"
expect_io b

for h in "${LAB_HOSTS[@]}"; do
    check "$h has its peer again" eventually peers_serve "$h"
    is "all of $h is of this version" "$(versions "$h")" "2 $(version_of "$BUILD")"
    is "and starts with the machine" "$(machine "$h" systemctl is-enabled \
        detour-proxy "detour-plugin@$LAB_LUN" detour-health | xargs)" \
        "enabled enabled enabled"
done
for h in "${LAB_HOSTS[@]}"; do
    expect_no_error "$h"
done
machines_off
lab_end
