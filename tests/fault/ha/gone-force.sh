#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: namespaces
# An administrator forces a start on b, first beside a stalled write of a, then while
# a is silent.  Each time a recovers unnoticed, and then has a new fault.
#
# Goal: the status shows the override, and the next start waits for the new fault.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$LAB_TOP/tests/array/san.sh"
LAB_HOSTS=(a b)
LAB_LUN_CONFIG="probe_timeout = 10s
io_timeout = 25s
standby_interval = 200ms"

# stall RULE - a write of a hangs.
stall() {
    array rule "name=$1" 'initiator=*:a' op=write lba=56 count=1 hold=before >/dev/null
    vm "$(writes 1 7)" >/dev/null 2>&1 &
    writer=$!
    eventually array_holds "$1" 1 || lab_failed "the array holds no write"
}
shows_it() { [[ $(ctl b status) == *"VM starts are forced"*"do not wait for a"* ]]; }
networks() { "$1_network" a 1 && "$1_network" a 2; }

lab_up
start_hosts

stall first
ask_gone b --any --force >/dev/null
check "the stalled write is excused" ask_gone b --any
check "the status shows that" shows_it
array release >/dev/null
wait "$writer"
stall second
check_fails "a later one is not" 'peer a, .*not clear' ask_gone b --any --wait 3s
array release >/dev/null
check "a start passes when that has completed" ask_gone b --any --wait 20s
check_fails "the override has ended" '' shows_it

post proxy-b /drain >/dev/null # so that it cannot fence
networks cut
ask_gone b --any --force >/dev/null
check "a silent host is excused" ask_gone b --any --wait 1s
networks heal
hears_b() { [[ $(status plugin-a-vm peers.0.cause) == drain* ]]; }
within 60000 hears_b || lab_failed "a does not return"
networks cut
check_fails "but not its next silence" 'peer a, .*not clear' ask_gone b --any --wait 5s
networks heal
lab_end
