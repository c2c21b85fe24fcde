#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: namespaces
# The run directory of a is emptied, and with it the record of its writes.
#
# Goal: a start on b waits for what a may hold, and only until a has reported again.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$LAB_TOP/tests/array/san.sh"
LAB_HOSTS=(a b)
LAB_LUN_CONFIG="probe_timeout = 10s
io_timeout = 25s"

WAITS='peer a, lun disk: not clear: a write of its plugin vm'

# The VMs' sockets stay.
empty() { find "$LAB_RUN/a" -mindepth 1 ! -name 'vm.*' -delete; }

lab_up
start_hosts

lab_signal plugin-a-vm STOP
empty
check_fails "a frozen plugin that has not reported again blocks a start" "$WAITS" ask_gone b --any
lab_signal plugin-a-vm CONT
check "until it runs" ask_gone b --any --wait 20s

array rule name=old 'initiator=*:a' op=write lba=56 count=1 hold=before >/dev/null
vm "$(writes 1 7)" >/dev/null 2>&1 &
eventually array_holds old 1 || lab_failed "the array holds no write"
check_fails "its next write is reported" "$WAITS" ask_gone b --any
empty
check_fails "and so is one that was in flight" "$WAITS" ask_gone b --any --wait 7s
array release >/dev/null
check "the start passes when that has completed" ask_gone b --any --wait 20s

head -c 16384 /dev/zero >"$LAB_DIR/zeroes"
dd if="$LAB_DIR/zeroes" of="$LAB_RUN/a/disk@.pending" conv=notrunc status=none
check_fails "a running plugin without a slot blocks a start" "$WAITS" ask_gone b --any
stop_plugin a
check "a stopped one does not" ask_gone b --any
is "no host was fenced" "$(array preempts)" ''

empty
kill_proxy a
black_hole a
start_proxy a
is "a killed proxy's successor assumes that it had sessions" "$(status proxy-a luns.0.inherited)" true
heal_paths a
lab_end
