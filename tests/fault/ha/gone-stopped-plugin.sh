#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: namespaces
# A second plugin of a is killed while the array holds its write, and stays stopped.
#
# Goal: a's status names it.  A start on b has a fenced once, and then passes.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$LAB_TOP/tests/array/san.sh"
LAB_HOSTS=(a b)
LAB_LUN_CONFIG="probe_timeout = 10s
io_timeout = 25s"

names_it() { [[ $(ctl a status) == *"stopped plugin vm7"* ]]; }
is_silent_on_it() { ! names_it; }

lab_up
start_hosts
start_plugin a vm7
eventually route_is a local vm7 || lab_failed "the second plugin is not ready"
array rule name=old 'initiator=*:a' op=write lba=56 count=1 hold=before >/dev/null
VM_CLIENT=vm7 vm "$(writes 1 7)" >/dev/null 2>&1 &
eventually array_holds old 1 || lab_failed "the array holds no write"
kill_plugin a vm7

check "the status of its host names the plugin" within 30000 names_it
is "nobody is fenced while no VM starts" "$(array preempts)" ''
check_fails "a start waits" 'peer a, .*not clear: a write of its plugin vm7' ask_gone b --any
check "until a is fenced" ask_gone b --any --wait 60s
VM_HOST=b vm "$(writes 2 7)" >/dev/null
array release >/dev/null
is "the newer data stays" "$(on_lun 7)" 2
check "the warning has ended" eventually is_silent_on_it
{ eventually route_is a local && eventually proxy_is a serving; } || lab_failed "a does not recover"
fences=$(array preempts)
check "the next start passes" ask_gone b --any --wait 20s
is "without another fence" "$(array preempts)" "$fences"
lab_end
