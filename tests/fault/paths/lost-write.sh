#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: kernel-hosts
# One write of host a is lost, while all other commands complete.  Aborts are cheap.
#
# Goal: a fails over once b has tested its paths, and good probes do not bring it back.
# Timeline: the write counts as lost after 7 s.  Linux would retry it after 60 s.

LAB_BACKEND=kernel LAB_FAST_IO_FAIL=5 KERNEL_SELECTOR=service-time
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$(dirname "$0")/../../array/san.sh"
LAB_HOSTS=(a b)
LAB_LUN_CONFIG=$'failback_after = 1s\nfailback_max = 5m'

lab_up
array set tas on >/dev/null
array_is_proven a aborts-answered
start_hosts
within 30000 none_pending || lab_failed "the LUN is not reserved"
load_start a --rate 20 --writes 70
expect_io a

load_mark a lost
array rule name=lost 'initiator=*:a' op=write count=1 hold=before >/dev/null
expect_route a 'redirected*' 25000
expect_io a
LAB_SLACK=1 expect_stall a lost 25000
check "b has tested its paths" grep -q 'test of the local paths: passed' "$LAB_DIR/log/proxy-b"
check "the hold-down is the longest" test "$(status plugin-a-vm route.hold_down_s | cut -d. -f1)" -ge 300

array release lost >/dev/null
returns() { ctl a return "$LAB_LUN" >/dev/null 2>&1 && route_is a local; }
check "the administrator can end it" within 60000 returns
expect_no_error a
lab_end
