# SPDX-License-Identifier: BSD-3-Clause
# A running cluster with shared LVM on dm-multipath adopts detour, and gives it up.
# shellcheck shell=bash disable=SC2034 # what the lab reads
#
# Goal: no writer sees an error or wrong data at any step, and a rebooted host has
# its volumes on detour again.  Host a has Proxmox VE's default LVM filter, and host
# b has a devices file.
#
# Timeline: both hosts write to their volumes on the multipath device.  Adopt, host
# by host; reserve.  Each host in turn loses its paths, gets them back and reboots.
# Go all the way back.
#
# The commands and their output are read from docs/adoption.md.  To keep the cost of
# emulation down, this differs from tests/fault/adoption.sh and from a real cluster:
#
#   - There are two hosts, and one pass covers both LVM setups.
#   - It follows the section "Without Ansible".  The programs come from make install
#     instead of the packages, and the certificates from the lab.
#   - After the first init, TIMERS are appended to detour.conf.
#   - Verifying processes on ext4 stand for the VMs.  Volumes need no migration.
#   - The hosts run Debian, not Proxmox VE, and boot with the lab's initramfs, which
#     has no LVM.

# shellcheck source=tests/lab/outside/debian.sh
. "$LAB_TOP/tests/lab/outside/debian.sh"
# shellcheck source=tests/lab/outside/lvm-cluster.sh
. "$LAB_TOP/tests/lab/outside/lvm-cluster.sh"

DEVICE=/dev/detour/$LAB_LUN
TIMERS=(probe_interval=1s probe_timeout=3s io_timeout=3s link_timeout=2s failback_after=1s)

# blocks HEADING - the console blocks of that section, one a line, with tabs for
# their newlines and with the lab's host names.
blocks() {
    awk -v heading="$1" '
        /^#+ / { here = substr($0, index($0, " ") + 1) == heading }
        inside && $0 == "```" { inside = 0; print "" }
        inside { printf "%s\t", $0 }
        here && $0 == "```console" { inside = 1 }' "$LAB_TOP/docs/adoption.md" |
        sed 's/\bh1\b/a/g; s/\bh2\b/b/g; s/ h3//'
}

# enter HOST COMMAND - init's question is answered, and its commands are run.
enter() {
    local command=$2
    [[ $command != "detourctl init"* ]] ||
        command+=" --yes >/run/init && cat /run/init &&
            sed -n '/^Run these commands next/,\$s/^    //p' /run/init | sh -e"
    [[ $2 != "detourctl init "*=* ]] ||
        command+=" && printf '%s\\n' ${TIMERS[*]} >>/etc/detour/detour.conf"
    SAID=$(machine_sh "$1" "$command") || lab_failed "$1: $2: $SAID"
    pass "$1: $2"
}

# follow HEADING - each block on one host at a time.
follow() {
    local all block lines line h here
    mapfile -t all < <(blocks "$1")
    ((${#all[@]} > 0)) || lab_failed "the page has no commands under: $1"
    for block in "${all[@]}"; do
        IFS=$'\t' read -ra lines <<<"$block"
        for h in "${LAB_HOSTS[@]}"; do
            for line in "${lines[@]}"; do
                case $line in
                "host# "* | "$h# "*) here=1 && enter "$h" "${line#*# }" ;;
                *"# "*) here= ;;
                *) [[ ! $here ]] || is "its output" "$SAID" "$line" ;;
                esac
            done
        done
    done
}

# expect_volumes DEVICE WHEN
expect_volumes() {
    local h
    for h in "${LAB_HOSTS[@]}"; do
        must "$h has its volumes on $1" volumes_on "$h" "$1"
    done
    expect_writers "$2"
}

# expect_check HOST - detourctl check has no problem, and nothing to say of LVM or
# of users that bypass detour.
expect_check() {
    is "$1: check is satisfied" "$(machine_sh "$1" "detourctl --json check" | jq -r '
        .problems, (.findings[] | select(.level == "problem" or
            (.text | test("LVM|multipath|without detour"))) | .text)')" 0
}

# settings - what init may change, on all hosts.
settings() {
    local h
    for h in "${LAB_HOSTS[@]}"; do
        machine_sh "$h" "cksum /etc/lvm/*.conf; find /etc/multipath /etc/udev -name '*detour*';
            grep -hso 'IDTYPE=[^ ]* IDNAME=[^ ]*' /etc/lvm/devices/*;
            dmsetup table $LAB_LUN | grep -c queue_if_no_path"
    done
}

reserved() {
    machine_sh san "cat /sys/kernel/config/target/core/iblock_0/lun0/pr/res_holder" |
        grep -q '^SPC-3 Reservation'
}

adopt() {
    local h
    follow "Without Ansible"
    expect_volumes "$DEVICE" "moved onto detour"
    check_fails "the LUN is not reserved yet" "" reserved
    for h in "${LAB_HOSTS[@]}"; do
        expect_check "$h"
    done
    follow "Reserve the LUN"
    must "the array confirms it" reserved
    expect_writers "reserved"
}

# lose_paths HOST
lose_paths() {
    must "$1's peer stands by" within 60000 peers_serve "$1"
    black_hole "$1"
    expect_route "$1" "redirected *" 60000
    expect_writers "all paths of $1 are down"
    heal_paths "$1"
    expect_route "$1" local 180000
    expect_writers "$1 has failed back"
}

# reboot_host HOST - its last file is in the page cache, so the shutdown has to write it.
reboot_host() {
    local sum
    writers_end "$1"
    sum=$(machine_sh "$1" "head -c 1M /dev/urandom | tee /mnt/last | cksum")
    machine_sh "$1" "systemctl reboot --no-block"
    must "$1 shuts down" within 300000 machine_dead "$1"
    cluster_boot "$1"
    must "$1 mounts its volume by itself" within 180000 machine_sh "$1" "mountpoint /mnt"
    is "it has what $1 wrote last" "$(machine_sh "$1" "cksum </mnt/last")" "$sum"
    writers_start "$1"
    expect_volumes "$DEVICE" "$1 has rebooted"
    must "$1's peer stands by" within 60000 peers_serve "$1"
    expect_check "$1"
}

go_back() {
    follow "Go back without Ansible"
    expect_volumes "$MULTIPATH" "moved back"
    is "the LUN has no keys" "$(machine_sh san "array keys")" ""
    each "detour's device is gone" "[ ! -e $DEVICE ]"
}

# configure_lvm HOST SETTINGS - in the section "devices" of Debian's lvm.conf.
configure_lvm() {
    must "$1 has $2" machine_sh "$1" "sed -i '/^devices {/a $2' /etc/lvm/lvm.conf"
}

[[ ! ${LAB_NO_DEBIAN-} ]] || skip_all "$LAB_NO_DEBIAN"
trap cluster_off EXIT
debian_with_lvm
cluster_up
configure_lvm a 'global_filter=["r|/dev/zd.*|","r|/dev/rbd.*|","r|/dev/nbd.*|"]'
configure_lvm b 'use_devicesfile = 1 search_for_devnames = "all"'
must "b has a devices file" machine_sh b \
    "lvm vgimportdevices vg && grep mpath- /etc/lvm/devices/system.devices"
original=$(settings)
for h in "${LAB_HOSTS[@]}"; do
    writers_start "$h"
done
expect_volumes "$MULTIPATH" "before detour"

adopt
for host in "${LAB_HOSTS[@]}"; do
    lose_paths "$host"
    reboot_host "$host"
done
go_back
is "the settings are as before" "$(settings)" "$original"

for h in "${LAB_HOSTS[@]}"; do
    writers_end "$h"
done
each "it unmounts its volume" "umount /mnt"
must "a finds all file systems clean" machine_sh a \
    "for v in /dev/vg/*; do e2fsck -fn \$v || exit; done"
story_end
