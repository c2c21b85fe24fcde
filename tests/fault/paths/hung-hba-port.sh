#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: kernel-hosts nft
# A Fibre Channel port of host a loses every read and write, and its link stays up.
# multipathd's tests pass, and the array is untested.
#
# Goal: a waits for Linux, but not for minutes.  status names the path, and multipathd
# takes it out of use.
# Timeline: libfc gives a command up after 19 s, and multipathd reinstates the path at once.
# a fails over when the waits add up to 20 s.

LAB_BACKEND=kernel KERNEL_ARRAYS=1 LAB_FAST_IO_FAIL=5
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
# shellcheck source=tests/lib/fc.sh
. "$LAB_TOP/tests/lib/fc.sh"
lab_enter "$@"
LAB_HOSTS=(a b)

lose_io() { LOSE_ONLY='0x28, 0x2a' lose_commands a 1 || lab_failed "nft refuses the rule"; }
lossy_path() { status plugin-a-vm lun_status.verdict.lossy_path; }
status_names_path() { [[ $(ctl a status 2>&1) == *'commands fail or time out on path sd'*'multipathd fail path'* ]]; }
returns() { ctl a return "$LAB_LUN" >/dev/null 2>&1 && route_is a local; }

lab_up
start_hosts
within 30000 none_pending || lab_failed "the LUN is not reserved"
load_start a --rate 20 --writes 70
expect_io a

lose_io
expect_route a 'redirected*' 90000
expect_io a
waited_ms=$(status plugin-a-vm queue.longest_stall_ms)
at_most "the longest wait of a request" "$waited_ms" 29000
check "the wait for Linux came first" test "$waited_ms" -ge 10000

check "status names the path and the remedy" within 60000 status_names_path
path=$(lossy_path)
check "multipathd fails $path" in_host a multipathd fail path "$path"
pass_commands a 1
check "a fails back when it is asked to" within 120000 returns
lose_io
load_mark a remedy
nap 12000 # multipathd would have reinstated the path by now
LAB_SLACK=1 expect_stall a remedy 5000
check "the path stays out of use although it responds" \
    grep -Eq "^$path +failed" <(in_host a multipathd show paths raw format '%d %t')
check "a keeps its local route" route_is a local
pass_commands a 1
expect_no_error a
lab_end
