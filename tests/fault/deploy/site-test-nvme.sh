#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: root kernel-hosts
# detour-site-test with real faults, on a spare NVMe namespace.
#
# Goal: it passes with the user's commands and with cables pulled by hand.  The guests on the
# other LUN fail over too, without an error.  When it is killed, the host runs the restoring command.

# shellcheck source=tests/lib/site.sh
. "$(dirname "$0")/../../lib/site.sh"
# shellcheck source=tests/lib/nvme.sh
. "$LAB_LIB/nvme.sh"
site_enter "$@"

# The hosts keep their iSCSI sessions for the LUN "disk".
KERNEL_DEVICE=/dev/mapper/mpatha
CUT=(--cut 'ip link set san1 down && ip link set san2 down' --restore 'ip link set san1 up && ip link set san2 up')

connect() {
    local cable target=transport=tcp,trsvcid=4420,nqn=nqn.${LAB_IQN#iqn.},fast_io_fail_tmo=5,reconnect_delay=2
    target+=,hostnqn=nqn.2026-11.test.lab:$1,hostid=5a5a0003-0000-4000-8000-00000000000$(host_number "$1")
    for cable in san1 san2; do
        typed "$1" "echo $target,traddr=$(address gw $cable) >/dev/nvme-fabrics"
    done
    eventually in_host "$1" test -b /dev/nvme0n1 || lab_failed "$1 has no namespace"
}

# The gateway keeps the keys.
spare_keys() {
    server a "sed '/^\[lun /,\$d' /etc/detour/detour.conf >/run/spare.conf
        printf '[lun spare]\ndevice = /dev/nvme0n1\n' >>/run/spare.conf
        detourctl --config /run/spare.conf release --dry-run spare" 2>&1
}

site_up
for h in "${LAB_HOSTS[@]}"; do connect "$h"; done
SPARE=/dev/nvme0n1 PRISTINE=$(traces)

site_start --yes $SPARE
site_ends "NVMe is refused without real faults" 2 'use --cut and --restore'
site_start --yes --cut true --restore false $SPARE
site_ends "a failing command for restoring is found before any cut" 2 'incomplete: a: the command of --restore failed'

changes=$(route_changes)
site_start --yes --outage 6 "${CUT[@]}" --cut-one 'ip link set san1 down' --event 'an event=touch /run/event' $SPARE
site_ends "all steps pass with the user's commands" 0 '^verdict: passed'
diag "$(cat "$LAB_DIR/log/site" "$(server_root a)/root/result")"
check "the plan has warned" logged site 'HIT EVERY LUN'
is "the file has seven rows of pauses" "$(grep -cE ' s +[0-9.]+ s$' "$(server_root a)/root/result")" 7
check "and names the kind of faults" grep "faults: real, with the user's commands" "$(server_root a)/root/result"
check "the event has run" in_host a test -e /run/event
check "the other LUN has failed over too" test "$(route_changes)" != "$changes"
check "which its row shows" logged site '^a +disk +.* through [bc]'
expect_clean "after the test"

site_start --yes --steps all-paths --outage 600 "${CUT[@]}" $SPARE
expect_route a 'redirected *'
lab_kill site USR1 # becomes SIGKILL
expect_clean "killed with its links down"

site_start --yes --steps all-paths --outage 6 --by-hand $SPARE
site_says 'Disconnect all SAN cables of a'
black_hole a
site_answer ''
site_says 'Connect the SAN cables of a'
heal_paths a
site_answer ''
site_ends "it passes with cables pulled by hand" 0 'faults: real, with cables pulled by hand'
expect_clean "after that test"

guests_stop
lab_end
