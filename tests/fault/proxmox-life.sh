#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: root kernel-hosts idle
# The life of three nodes that the last release has set up, each with a verifying guest.
#
# Goal: each step takes one command, no upgrade or rollback is refused, and no guest sees an error.
# Timeline: apt upgrade.  h3 dies while it carries h2.  It leaves, is reinstalled, joins and loses
# its paths.  Some mistakes are refused.  h2 leaves alive, and joins.  All nodes are rolled back.

LAB_BACKEND=kernel KERNEL_UBLK=1 LAB_LUN_SIZE=64M PATIENCE_MS=300000
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../lib/lab.sh"
# shellcheck source=tests/lib/release.sh
. "$LAB_LIB/release.sh"
[[ ${LAB_DIR-} ]] || set_up release_old_packages
# shellcheck source=tests/lib/proxmox/servers.sh
. "$LAB_LIB/proxmox/servers.sh"
LAB_HOSTS=("${CLUSTER[@]}")
mkdir "$LAB_DIR"/{old,new}
cp "$RELEASE_PACKAGES"/build/deb/*.deb "$LAB_DIR/old"
cp "$BUILD"/deb/*.deb "$LAB_DIR/new"
(cd "$LAB_DIR/new" && dpkg-scanpackages . >Packages 2>/dev/null) || bail_out "dpkg-scanpackages fails"

# new_node NODE old|new - apt's only source has the new packages.
new_node() {
    server_booted "$1" || lab_failed "$1 does not boot"
    name_lun "$1" 1 vmstore
    name_lun "$1" 2 scratch
    cp -r "$LAB_DIR"/{old,new} "$(root_of "$1")/srv"
    step "$1" "dpkg --install /srv/$2/*.deb; echo 'deb [trusted=yes] file:/srv/new ./' >/etc/apt/sources.list"
    join_cluster "$1"
}

# members LINES - what h1 and h2 know of the cluster.
members() { for h in h1 h2; do step $h "printf '$1' >/run/members; ssh -O exit h3 || :"; done; }

is_ready() { route_is "$1" local && peers_serve "$1"; }
all_ready() { for h in "$@"; do eventually is_ready "$h" || lab_failed "$h is not ready for a failover"; done; }

# turn NODE old|new APT-COMMAND - with the restarts of docs/upgrade.md.
turn() {
    local restarts version
    restarts=$(upgrade_commands "")
    check "$1: $3" on "$1" "$3"
    is "all its packages are $2" "$(on "$1" "dpkg-query --show '*detour*' | cut -f 2 | uniq -c | xargs")" \
        "5 $(dpkg-deb --field "$LAB_DIR/$2"/detour-tools_*.deb Version)"
    step "$1" "${restarts#*;}"
    all_ready "${CLUSTER[@]}"
    version=$(on "$1" "detourctl --version" | cut -d ' ' -f 2)
    is "and so are its processes" "$(status "plugin-$1-vm" version) $(status "proxy-$1" version)" "$version $version"
    guests_run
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

# joins NODE - and its guest continues.
joins() {
    succeeds h1 "join $1"
    step "$1" "lvchange -ay vg/$1"
    check "its volume is on detour" is_on_detour "$1" "vg-$1"
    guest_serve "$1"
    check "and has the guest's data" load_check "$1" "$1"
    load_start "$1" --depth 2 --rate 10
}

cannot_write() { ! on "$1" "dd if=/dev/zero of=/dev/mapper/vmstore bs=1M seek=60 count=1 oflag=direct conv=nocreat"; }

{ net_up && san_up && kernels_up; } || lab_failed "a node does not boot"
installing=()
for node in "${CLUSTER[@]}"; do
    SAID=$SAID-$node new_node "$node" old &
    installing+=($!)
done
for pid in "${installing[@]}"; do wait "$pid" || exit 1; done
guests_start
succeeds h1 "setup san --spare /dev/mapper/scratch --yes"
for node in "${CLUSTER[@]}"; do turn "$node" new "apt update && apt --yes upgrade"; done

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

{ umount --recursive --lazy "$LAB_RUN/root-h3" && rm -r "$LAB_DIR/machine-h3" && kernel_boot h3 && kernel_wait h3; } ||
    lab_failed "h3 is not reinstalled"
new_node h3 new
check "the array refuses the reinstalled node's writes" cannot_write h3
members 'h1 1\nh2 1\nh3 1\n'
joins h3
loses_paths h3

check_fails "apt does not remove the packages" 'run: detour-proxmox remove' on h2 "apt-get --yes remove detour-tools"
step h2 "lvcreate -n disk -L 4M vg; echo x | dd of=/dev/mapper/scratch bs=1M seek=9 conv=fsync"
check_fails "remove refuses a deleted volume whose name a new one has" 'node h2: .*dmsetup remove vg-disk' \
    on h1 "lvremove -y vg/disk; lvcreate -n disk -L 4M vg; detour-proxmox remove --yes"
spare=/dev/disk/by-id/dm-uuid-$(on h2 "dmsetup remove vg-disk; dmsetup info -c --noheadings -o uuid scratch")
check_fails "extend refuses data without a signature" 'holds data' on h1 "detour-proxmox extend san data=$spare --yes"
step h1 "vgcreate cold $spare; systemctl start detour-check"
check "status warns of a second storage" eventually on h1 "sleep 2; detourctl status | grep 'WWID ${spare##*-}'"
check "which stops no drill" on h1 "detourctl drill vmstore"
all_ready "${CLUSTER[@]}"

check_fails "a node with a running guest cannot leave" 'in use by volume vg-h2' on h1 "detour-proxmox leave h2 --yes"
expect_no_error h2
step h2 "systemctl stop guest"
succeeds h3 "leave h2 --yes"
check "the array refuses its writes" cannot_write h2
check "its packages could go" on h2 /usr/libexec/detour/check-removal
joins h2

for node in "${CLUSTER[@]}"; do turn "$node" old "apt --yes --allow-downgrades install /srv/old/*.deb"; done
loses_paths h2
for node in "${CLUSTER[@]}"; do expect_no_error "$node"; done
lab_end
