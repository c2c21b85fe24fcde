#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: kernel-hosts
# As connection-resets.sh, with a fast_io_fail_tmo of 2 s.
# The resets then fail all paths of all hosts, until multipathd reinstates them.
#
# Goal: no peer is better, so no host fails over or counts a route change.  No VM
# sees an error, and the LUN is reset at most once.

LAB_BACKEND=kernel
LAB_FAST_IO_FAIL=2
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$(dirname "$0")/../../array/san.sh"
LAB_HOSTS=(a b)
lab_up
start_hosts
check "the LUN is reserved" within 30000 none_pending

# moves HOST - its failovers, and the route changes that count for flap damping.
moves() {
    field "plugin-$1-vm" '.route | [([.entered[] | select(.phase == "redirected").count] | add // 0),
        .hour_switches] | join(" ")'
}

declare -A before
for h in a b; do
    expect_route $h local 30000
    before[$h]=$(moves $h)
    load_start $h --rate 25
done
for _ in 1 2 3 4 5 6; do
    in_host san ss -K sport = :3260 >/dev/null 2>&1
    nap 3000
done
for h in a b; do
    check "the kernel of $h has failed paths" grep -aq 'Failing path' "$LAB_DIR/log/kernel-$h"
    expect_route $h local 30000
    expect_io $h 30000
    load_stop $h
    is "the VM of $h sees no error" $? 0
    is "$h has not changed its route" "$(moves $h)" "${before[$h]}"
done
check "the LUN is reset at most once" test "$(array log | grep -c 'task done')" -le 1
lab_end
