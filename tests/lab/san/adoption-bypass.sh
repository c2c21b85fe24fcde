# SPDX-License-Identifier: BSD-3-Clause
# The emergency bypass of docs/troubleshooting.md on shared LVM, with systemd.
# shellcheck shell=bash disable=SC2034 # what the lab reads
#
# Goal: after the page's steps, the volumes are on the bare LUN, every acknowledged write
# is there, and detour stays off after a reboot.
#
# Timeline: each host has a VM on a logical volume, and a mounted file system.  b loses
# its paths and is redirected through a.  On both hosts detour's daemons become unusable
# and all its processes are killed, so the VMs freeze.  a takes the steps.  b is powered
# off, boots without the SAN, and follows.

# shellcheck source=tests/lab/outside/debian.sh
. "$LAB_TOP/tests/lab/outside/debian.sh"
# shellcheck source=tests/lab/outside/by-hand.sh
. "$LAB_TOP/tests/lab/outside/by-hand.sh"

VOLUMES=(a b vma vmb)
PAGE=$LAB_TOP/docs/troubleshooting.md

# step N - its indented commands, on one line.
step() {
    sed -n '/^## Bypass detour/,$p' "$PAGE" |
        sed -n "/^$1\. /,/^[0-9]\. /s/^       //p" | paste -sd ';'
}

# with_vm HOST ROOT - a VM writes its number into one block after the other, and
# prints the number once the write is acknowledged.
with_vm() {
    installed "$@" && install /dev/stdin "$2/lab/vm" <<'END'
#!/bin/sh
for n in $(seq 16000); do
    printf '%4096d' "$n" | dd of="$1" bs=4k seek=$((n - 1)) iflag=fullblock oflag=direct,dsync \
        conv=nocreat status=none || exit
    echo "$n"
    sleep 0.2
done
END
}

acknowledged() {
    machine_sh "$1" "wc -l </run/vm"
}

acknowledged_above() {
    (($(acknowledged "$1") > $2))
}

vm_run() {
    machine_sh "$1" ": >/run/vm; systemd-run --unit=vm --collect -p KillSignal=KILL \
        -p StandardOutput=file:/run/vm /lab/vm /dev/vg/vm$1"
}

expect_writers() {
    local h
    for h in "${LAB_HOSTS[@]}"; do
        must "$h's VM writes: $1" within 120000 acknowledged_above "$h" $(($(acknowledged "$h") + 2))
    done
}

# expect_data READER - of both VMs, up to their last acknowledged write.
expect_data() {
    local h
    for h in "${LAB_HOSTS[@]}"; do
        check "$1 reads all ${LAST[$h]} writes of $h's VM" machine_sh "$1" "
            printf %4096d \$(seq ${LAST[$h]}) >/run/want &&
            dd if=/dev/vg/vm$h bs=4k count=${LAST[$h]} iflag=direct | cmp - /run/want"
    done
}

# stop_detour HOST - step 1.
stop_detour() {
    must "$1: step 1" machine_sh "$1" "bash -exc \"$(step 1)\""
    must "$1: its VM stops, and its file system is unmounted" machine_sh "$1" \
        "! systemctl is-active vm || systemctl stop vm; ! pgrep -x dd &&
        { ! mountpoint /mnt || umount /mnt; }"
    must "$1: step 2 finds no process" machine_sh "$1" "! pgrep -a 'nbdkit|detour-'"
}

# use_bare_lun HOST - steps 4 and 6.
use_bare_lun() {
    enter "$1" "detourctl init --undo"
    [[ $1 != b ]] ||
        must "b: its devices file gets the LUN" machine_sh b "$(
            grep -o 'lvm lvmdevices[^`]*' "$PAGE" | sed "s|PV|$MULTIPATH|")"
    must "$1: its volumes are refreshed" machine_sh "$1" "vgchange --refresh vg && vgchange -ay vg"
    must "$1 has its volumes on $MULTIPATH" volumes_on "$1" "$MULTIPATH"
    expect_data "$1"
    must "$1 mounts its file system, and has its synced file" machine_sh "$1" \
        "sed -i 's/,x-systemd.requires=[^ ]*//' /etc/fstab && systemctl daemon-reload &&
        systemctl start mnt.mount && cmp /mnt/synced /bin/sh"
}

[[ ! ${LAB_NO_DEBIAN-} ]] || skip_all "$LAB_NO_DEBIAN"
declare -A LAST
trap cluster_off EXIT
debian_with_lvm
cluster_up with_vm
lvm_filter a
lvm_devices b
original=$(settings)
for h in "${LAB_HOSTS[@]}"; do
    must "$h starts its VM" vm_run "$h"
done
adopt
require_device
must "b's peer stands by" within 60000 peers_serve b
black_hole b
expect_route b "redirected a" 60000
expect_writers "b is redirected"
each "it writes a file" "cp /bin/sh /mnt/synced && sync"

# The lab unpacks the programs at each boot; a drop-in lasts.
each "detour breaks" "cd /etc/systemd/system && for u in plugin@ device@ proxy health; do
    mkdir detour-\$u.service.d &&
    printf '[Service]\\nExecStart=\\nExecStart=false\\n' >detour-\$u.service.d/broken.conf; done &&
    sync && systemctl daemon-reload && pkill -KILL '^(nbdkit|detour-)'"
for h in "${LAB_HOSTS[@]}"; do
    LAST[$h]=$(acknowledged "$h")
done
must "the LUN is still reserved" reserved

stop_detour a
machine_off b
must "step 3" machine_sh a "set -ex; path=\$(multipath -ll $LAB_LUN | grep -om1 'sd[a-z]');
    $(step 3 | sed "s/sdX/\$path/g")"
is "the LUN has no keys" "$(machine_sh san "array keys")" ""
use_bare_lun a

cluster_boot b
stop_detour b
heal_paths b
must "b logs in to the array" machine_sh b "iscsiadm -m node --login;
    until [ -e $MULTIPATH ]; do sleep 1; done && udevadm settle"
use_bare_lun b
is "the settings are as before, but for an unused entry in the devices file" \
    "$(settings | grep -v IDTYPE=devname)" "$original"

each "detour could run again" "rm /etc/systemd/system/detour-*.d/broken.conf"
reboot_host a
must "a runs no detour" machine_sh a "! pgrep -a 'nbdkit|detour-'"
for h in "${LAB_HOSTS[@]}"; do
    must "$h starts its VM" vm_run "$h"
done
expect_gone
story_end
