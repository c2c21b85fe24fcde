#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: kernel-hosts idle
# Hosts lose only their cluster networks, and VMs start on a.
#
# Goal: each start has evidence, and a host that may be well is paused as seldom as
# that allows.

LAB_BACKEND=kernel
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$(dirname "$0")/../../array/san.sh"

LAB_LUN_CONFIG="probe_timeout = 10s
io_timeout = 25s"

is_fenced() { array preempts | grep -E ":[^$1] de70.{3}00$(host_number "$1")"; }
isolate() { cut_network "$1" 1 && cut_network "$1" 2; }

lab_up
start_hosts

isolate c
check_fails "c reaches nobody: its own start waits" 'peer a, .*not clear.*no other host' \
    ask_gone c --any --wait 20s
is "nobody was fenced" "$(array preempts)" ''
check "c is silent: a VM starts" ask_gone a --any --wait 60s
check "after a fence" is_fenced c
has_key() { array keys | grep -E "^de70.{3}00$(host_number "$1")"; }
within 60000 has_key c || lab_failed "c does not register again"
check_fails "aborts may be costly: the next start waits, and names its release" \
    'peer c, .*not clear.*run detourctl gone c$' ask_gone a --any
check "a cluster manager says that c is off" ask_gone a --any --off-if true --wait 60s

heal_network c 1
heal_network c 2
within 60000 peers_serve a || lab_failed "c does not return"
array_is_proven a aborts-answered
isolate b
check "aborts are cheap, and b is silent: a VM starts" ask_gone a --any --wait 60s
check "b is fenced" is_fenced b
within 60000 has_key b || lab_failed "b does not register again"
check "and so does the next one" ask_gone a --any --wait 20s
lab_end
