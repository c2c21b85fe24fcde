#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: root kernel-hosts idle
# The life of three nodes that the last release has set up, each with a verifying guest.
#
# Goal: each step takes one command, no upgrade or rollback is refused, and no guest sees an error.
# Timeline: apt upgrade.  h3 dies while it carries h2.  It leaves, is reinstalled, joins and loses
# its paths.  All nodes are rolled back, and h2 loses its paths.

LAB_BACKEND=kernel KERNEL_UBLK=1 LAB_LUN_SIZE=64M PATIENCE_MS=300000
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
# shellcheck source=tests/lib/release.sh
. "$LAB_LIB/release.sh"
[[ ${LAB_DIR-} ]] || set_up release_old_packages
# shellcheck source=tests/lib/proxmox/servers.sh
. "$LAB_LIB/proxmox/servers.sh"
LAB_HOSTS=("${CLUSTER[@]}") WWID=36de70c0000000000000000000000000 # and the LUN's number
mkdir "$LAB_DIR"/{old,new}
cp "$RELEASE_PACKAGES"/build/deb/*.deb "$LAB_DIR/old"
cp "$BUILD"/deb/*.deb "$LAB_DIR/new"
(cd "$LAB_DIR/new" && dpkg-scanpackages . >Packages 2>/dev/null) || bail_out "dpkg-scanpackages fails"

KERNEL_DEVICE=/dev/mapper/vmstore installed=old

# Nodes are slow, so they get their packages before they boot.  apt's only source has the new ones.
node_prepare() {
    printf '%s\n' 'blacklist {' "wwid ${WWID}2" '}' \
        'multipaths {' 'multipath {' "wwid ${WWID}1" 'alias vmstore' '}' '}' >>"$2/etc/multipath.conf"
    cp -r "$LAB_DIR"/{old,new} "$2/srv"
    echo 'deb [trusted=yes] file:/srv/new ./' >"$2/etc/apt/sources.list"
    machine_chroot "$2" sh -c "dpkg --install /srv/$installed/*.deb"
}

new_node() {
    server_booted "$1" || lab_failed "$1 does not boot"
    join_cluster "$1"
}

# on_all LINE - side by side.
on_all() {
    local h pids=() status=0
    for h in "${CLUSTER[@]}"; do
        SAID=$SAID-$h on "$h" "$1" &
        pids+=($!)
    done
    for h in "${pids[@]}"; do wait "$h" || status=1; done
    return $status
}

# members LINES - what h1 and h2 know of the cluster.
members() { for h in h1 h2; do step $h "printf '$1' >/run/members; ssh -O exit h3 || :"; done; }

is_ready() { route_is "$1" local && peers_serve "$1"; }
all_ready() { for h in "$@"; do eventually is_ready "$h" || lab_failed "$h is not ready for a failover"; done; }

# change_to old|new APT-COMMAND - then the restarts of docs/upgrade.md, one node at a time.
# An upgrade adds no package, and a rollback removes those that the release lacks.
change_to() {
    local restarts version node
    restarts=$(upgrade_commands "")
    check "$2" on_all "$2"
    is "all packages are $1" "$(on_all "dpkg-query --show '*detour*'" | cut -f 2 | uniq -c | xargs)" \
        "$((3 * $(find "$LAB_DIR/old" -name '*.deb' | wc -l))) $(dpkg-deb --field "$LAB_DIR/$1"/detour-tools_*.deb Version)"
    version=$(on h1 "detourctl --version" | cut -d ' ' -f 2)
    for node in "${CLUSTER[@]}"; do
        step "$node" "${restarts#*;}"
        all_ready "${CLUSTER[@]}"
        is "$node runs $version" "$(status "plugin-$node-vm" version) $(status "proxy-$node" version)" "$version $version"
        guests_run
    done
}

loses_paths() {
    all_ready "${CLUSTER[@]}"
    black_hole "$1"
    expect_route "$1" "redirected *"
    guests_run
    heal_paths "$1"
    expect_route "$1" local
    all_ready "${CLUSTER[@]}"
}

{ net_up && san_up && kernels_up; } || lab_failed "a node does not boot"
for node in "${CLUSTER[@]}"; do new_node "$node"; done
guests_start
# The validation, the drills and the last check are the subject of proxmox-setup.sh.
on_all "printf 'DETOUR\ttest array\t1\tfit\t2026-12-30\n' >/var/lib/detour/arrays"
step h1 "detour-proxmox setup san --yes >/run/setup 2>&1 &
    tail -f --pid \$! -n +1 /run/setup | grep -q 'vmstore: reserved' || { cat /run/setup; exit 1; }
    kill \$!; wait"
all_ready "${CLUSTER[@]}"
change_to new "apt update && apt --yes upgrade"

members 'h1 1\nh2 1\nh3 0\n'
check_fails "a node that has only lost Corosync cannot leave" 'detour-proxy responds' on h1 "detour-proxmox leave h3 --yes"
expect_no_error h3
step h2 "detourctl redirect vmstore h3"
kernel_off h3 2>/dev/null
eventually on h2 "detourctl return vmstore"
expect_route h2 local
members 'h1 1\nh2 1\n'
succeeds h1 "leave h3 --yes"
all_ready h1 h2
for node in h1 h2; do
    check "$node misses no peer" eventually on $node "sleep 2; detourctl status"
    expect_io $node
done

installed=new
{ umount --recursive --lazy "$LAB_RUN/root-h3" && rm -r "$LAB_DIR/machine-h3" && kernel_boot h3 && kernel_wait h3; } ||
    lab_failed "h3 is not reinstalled"
new_node h3
check_fails "the array refuses the reinstalled node's writes" 'Invalid exchange' \
    on h3 "dd if=/dev/zero of=$KERNEL_DEVICE bs=4k seek=15000 count=1 oflag=direct conv=nocreat"
members 'h1 1\nh2 1\nh3 1\n'
succeeds h1 "join h3"
step h3 "lvchange -ay vg/h3"
check "its volume is on detour" is_on_detour h3 vg-h3
guest_serve h3
check "and has the guest's data" load_check h3 h3
load_start h3 --depth 2 --rate 10
loses_paths h3

change_to old "apt --yes --allow-downgrades install /srv/old/*.deb"
loses_paths h2
for node in "${CLUSTER[@]}"; do expect_no_error "$node"; done
lab_end
