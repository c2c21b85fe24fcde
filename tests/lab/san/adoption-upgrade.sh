# SPDX-License-Identifier: BSD-3-Clause
# Shared LVM on /dev/detour/NAME is upgraded from the last release's packages to those
# of make dist, and rolled back.
# shellcheck shell=bash disable=SC2034 # what the lab reads
#
# Goal: the file systems stay mounted, no writer sees an error or wrong data, and hosts
# of both versions fail over through each other.  The commands are read from
# docs/upgrade.md, as are the check and the last init.
#
# Timeline: adopt with the release.  Upgrade a; each host in turn loses its paths.  Roll
# a back.  Upgrade both, and run init again.

# shellcheck source=tests/lab/outside/debian.sh
. "$LAB_TOP/tests/lab/outside/debian.sh"
# shellcheck source=tests/lab/outside/by-hand.sh
. "$LAB_TOP/tests/lab/outside/by-hand.sh"
# shellcheck source=tests/lib/release.sh
. "$LAB_TOP/tests/lib/release.sh"

# with_packages HOST ROOT - without detour-proxmox, since the hosts have no Perl.
with_packages() {
    certified "$@" &&
        install -D -t "$2/root/old/build/deb" "$RELEASE_PACKAGES"/build/deb/*.deb &&
        install -D -t "$2/root/new/build/deb" "$DIST_PACKAGES"/build/deb/*.deb &&
        rm -f "$2"/root/*/build/deb/detour-proxmox_*
}

# turn HOST old|new [APT-OPTION]
turn() {
    local commands
    commands=$(upgrade_commands "${3-}")
    must "$1 installs the $2 packages" machine_sh "$1" "cd /root/$2 && ${commands%%;*}"
    expect_writers "$1 has the $2 packages"
    [[ $2 == old ]] || is "check finds no problem, and the plugin's old code" \
        "$(machine_sh "$1" "detourctl check" | grep -cE '^check: 0 problems|Old code in plugin')" 2
    must "$1 restarts its device and plugin" machine_sh "$1" "set -e; ${commands#*;}"
    must "detourctl status succeeds" within 120000 machine_sh "$1" "detourctl status"
    is "plugin and proxy run the $2 version" "$(machine_sh "$1" "detourctl --json status" |
        jq -r '.processes[].answer.version' | xargs)" "${WANTED[$2]} ${WANTED[$2]}"
    must "the file system is still mounted" machine_sh "$1" "mountpoint /mnt"
    expect_volumes "$DEVICE" "$1 runs the $2 version"
}

[[ ! ${LAB_NO_DEBIAN-} ]] || skip_all "$LAB_NO_DEBIAN"
declare -A WANTED=([old]=$(sed -n 's/^VERSION *:= *//p' "$RELEASE_PACKAGES/Makefile")
    [new]=$(<"$DIST_PACKAGES/.version"))
trap cluster_off EXIT
debian_with_lvm
cluster_up with_packages
lvm_filter a
lvm_devices b
each "it installs the release" \
    "apt-get --yes --no-install-recommends install /root/old/build/deb/*.deb"
for h in "${LAB_HOSTS[@]}"; do
    writers_start "$h"
done
adopt
require_device

turn a new
lose_paths a
lose_paths b
turn a old --allow-downgrades
turn a new
turn b new
for h in "${LAB_HOSTS[@]}"; do
    enter "$h" "detourctl init"
    expect_check "$h"
done
expect_volumes "$DEVICE" "init has run again"

for h in "${LAB_HOSTS[@]}"; do
    writers_end "$h"
done
story_end
