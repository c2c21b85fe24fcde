#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: root namespaces
# A node of Proxmox VE fails over, loses its only peer, and recovers.
#
# Goal: each of the three states reaches root's mail and the cluster log, also
# across a restart of the notifier.  The storage plugin sees them too.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
# shellcheck source=tests/lib/proxmox/node.sh
. "$LAB_LIB/proxmox/node.sh"
((EUID == 0)) || skip_all "the node's devices need root"
lab_enter "$@"
LAB_HOSTS=(a b)
lab_up
start_hosts
pve_install
pve_stand_ins
pve_program detourctl "exec $BUILD/detourctl --config $LAB_DIR/a/detour.conf \"\${@/#main/vm}\""
pve_program sendmail 'cat >>/run/mail'

# reported STATUS PRIORITY TEXT
reported() {
    grep -qs "^Subject: detour: .*: $1: .*$3" /run/mail &&
        grep -qs "^detour $2 root@pam .*$3" /run/cluster-log
}

storage_sees() {
    [[ $(perl -MPVE::Storage -e 'print PVE::Storage::Custom::DetourPlugin::route(@ARGV)' "$LAB_LUN") == "$1" ]]
}

check "the storage is local" eventually storage_sees local
lab_start notify a "$LAB_TOP/deploy/proxmox/notify"
black_hole a
check "a failover is reported" eventually reported warn warning "$LAB_LUN"
check "with the way to move the guests" grep -q 'pvenode migrateall' /run/mail
check "and a character set" grep -qx 'Content-Type: text/plain; charset=UTF-8' /run/mail
check "the storage is redirected" eventually storage_sees redirected
stop_proxy b
check "and then has no route" eventually storage_sees no_route
check "frozen guests are reported" eventually reported fail err "$LAB_LUN"

lab_kill notify TERM
start_proxy b
heal_paths a
expect_route a local
lab_start notify a "$LAB_TOP/deploy/proxmox/notify"
check "so is a recovery during the notifier's restart" eventually reported pass info 'No faults'
lab_kill notify TERM
diag "$(grep ^Subject /run/mail)"
lab_end
