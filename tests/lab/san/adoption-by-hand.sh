# SPDX-License-Identifier: BSD-3-Clause
# Shared LVM on dm-multipath is moved onto detour and back without Ansible.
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
# The commands and their output are read from "Without Ansible" in docs/libvirt.md.
# The programs come from make install.  The writers are processes on ext4.

# shellcheck source=tests/lab/outside/debian.sh
. "$LAB_TOP/tests/lab/outside/debian.sh"
# shellcheck source=tests/lab/outside/by-hand.sh
. "$LAB_TOP/tests/lab/outside/by-hand.sh"

go_back() {
    follow "Go back without Ansible"
    expect_gone
}

[[ ! ${LAB_NO_DEBIAN-} ]] || skip_all "$LAB_NO_DEBIAN"
trap cluster_off EXIT
debian_with_lvm
cluster_up installed
lvm_filter a
lvm_devices b
original=$(settings)
for h in "${LAB_HOSTS[@]}"; do
    writers_start "$h"
done
expect_volumes "$MULTIPATH" "before detour"

adopt
for host in "${LAB_HOSTS[@]}"; do
    lose_paths "$host"
    writers_end "$host"
    reboot_host "$host"
    writers_start "$host"
    expect_rebooted "$host"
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
