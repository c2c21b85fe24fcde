#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: kernel-hosts
# One of host a's two cables goes silent under load, three times.  A peer is ready.
#
# Goal: without proof that fences are cheap, a waits for Linux and says so.  With that
# proof it fails over.  If the peer cannot begin its fence, a calls the failover off.
# Timeline: Linux gives the path up after about 12 s.

LAB_BACKEND=kernel LAB_FAST_IO_FAIL=5
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$(dirname "$0")/../../array/san.sh"
LAB_HOSTS=(a b)

logged() { grep -c -- "$1" "$LAB_DIR/log/plugin-a-vm"; }
status_says() { [[ $(ctl a status 2>&1) == *"$1"* ]]; }
is_well() { route_is a local && paths_are a 'good good' && peers_serve a; }

restore() {
    heal_path a 1
    { within 90000 is_well && nap 3000 && within 90000 is_well; } || lab_failed "a does not recover"
}

lab_up
array set tas on >/dev/null
start_hosts
within 30000 none_pending || lab_failed "the LUN is not reserved"
load_start a --rate 25 --writes 100
restore

failovers=$(logged '-> opening')
cut_path a 1
check "status names the wait" within 20000 status_says '(multipath)'
check "so does the incident" within 40000 logged 'incident.*fenced none.*waited for multipath'
is "there was no failover" "$(logged '-> opening')" "$failovers"
expect_io a
restore

array_is_proven a aborts-answered
cut_path a 1
expect_route a 'redirected*'
restore

array rule name=busy 'initiator=*:b' op=pr-out sense=2/04/01 >/dev/null
load_mark a busy
cut_path a 1
expect_route a 'opening*'
expect_route a local 90000
expect_io a
LAB_SLACK=1 expect_stall a busy 25000
expect_no_error a
lab_end
