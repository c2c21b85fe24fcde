#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: kernel-hosts mkfs.ext4
# The state directory is on a second LUN, which queues I/O without paths.
#
# Goal: status warns beforehand, a drill runs only once that is accepted, and in
# the outage status names the directory.

LAB_BACKEND=kernel LAB_LUN_SIZE=64M PATIENCE_MS=90000 LAB_START_MS=90000
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$LAB_TOP/tests/array/san.sh"
LAB_HOSTS=(a b) LAB_REGION=2 LAB_LUN_CONFIG=$'probe_timeout = 4s\nio_timeout = 4s'
lab_up

admin() { in_host a "$BUILD/detourctl" --config "$LAB_DIR/a/detour.conf" "$@"; }
says() { nap 500 && grep "$1" <(admin status); }

in_host a sh -c 'echo 0 0 2 | tee /sys/class/scsi_host/*/scan' >/dev/null
eventually in_host a test -b /dev/mapper/mpathb || lab_failed "no second LUN"
in_host a sh -ec "wwid=\$(dmsetup info -c --noheadings -o uuid mpathb)
    printf '%s\n' 'multipaths {' 'multipath {' \"wwid \${wwid#mpath-}\" 'no_path_retry queue' } } >>/etc/multipath.conf
    multipathd reconfigure
    mkfs.ext4 -q /dev/mapper/mpathb
    mkdir -p $LAB_DIR/a/state && mount /dev/mapper/mpathb $LAB_DIR/a/state" >&2 || lab_failed "no file system"
start_hosts
eventually none_pending

admin check --save
check "status warns" says 'Setup fault in statedir.*is on the SAN'
check_fails "a drill is refused" 'refused.*is on the SAN' admin drill "$LAB_LUN"
mapfile -t names < <(admin check --json | jq -r '.findings[].name // empty')
check "the findings are accepted" admin accept "${names[@]}"
check "then the drill passes" admin drill "$LAB_LUN"

load_start a --rate 20
black_hole a
check "in the outage, status names the directory" eventually says "cannot save its route: .*/state does not respond"
heal_paths a
expect_io a 90000
expect_no_error a
lab_end
