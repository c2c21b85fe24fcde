#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: kernel-hosts idle
# The array resets all connections six times, 3 s apart.  The hosts have kernels
# of their own, and the fast_io_fail_tmo of the example multipath.conf.
#
# Goal: open-iscsi logs in again, after 2 s, before any path fails.  No VM stalls
# longer than twice that time plus 2 s, and the LUN is reset at most once.

LAB_BACKEND=kernel
LAB_FAST_IO_FAIL=$(awk '$1 == "fast_io_fail_tmo" { print $2 }' \
    "$(dirname "$0")/../../../deploy/examples/multipath.conf")
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$(dirname "$0")/../../array/san.sh"
LAB_HOSTS=(a b)
lab_up
start_hosts
check "the LUN is reserved" within 30000 none_pending
for h in a b; do
    load_start $h --rate 25
    load_mark $h resets
done
for _ in 1 2 3 4 5 6; do
    in_host san ss -K sport = :3260 >/dev/null 2>&1
    nap 3000
done
for h in a b; do
    expect_io $h 30000
    LAB_SLACK=1 expect_stall $h resets 6000
    load_stop $h
    is "the VM of $h sees no error" $? 0
    is "the kernel of $h fails no path" "$(grep -ac 'Failing path' "$LAB_DIR/log/kernel-$h")" 0
done
check "the LUN is reset at most once" test "$(array log | grep -c 'task done')" -le 1
lab_end
