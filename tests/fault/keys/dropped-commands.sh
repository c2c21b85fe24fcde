#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: kernel-hosts sg_reset
# The array has TAS = 0, and does not answer the writes that it aborts.
#
# Goal: host a ends them within seconds, where Linux would reset the LUN after a minute.
# It closes only the connection that has the write, and the copy that Linux then sends
# does not land after a fence.
# Timeline: b resets the LUN while a is idle, and then while a write of a hangs.  Another
# write hangs until b fences a.  Last, a reset finds a with reconnect = no.

LAB_BACKEND=kernel LAB_FAST_IO_FAIL=5 KERNEL_HELPERS=1
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
LAB_HOSTS=(a b)
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$(dirname "$0")/../../array/san.sh"

closings() {
    cat "$LAB_DIR"/log/p{lugin,roxy}-* | grep -c 'closed its iSCSI connection'
}

reset_lun() {
    in_host b sg_reset --device --no-escalate /dev/sda >/dev/null
}

# hang_write BYTE - to block 7.  "written" then waits for the VM's result.
hang_write() {
    array rule "name=hang$1" op=write 'initiator=*:a' lba=56 count=1 hold=before >/dev/null
    vm "$(writes "$1" 7)" >"$LAB_DIR/said" &
    writer=$!
    eventually array_holds "hang$1" 1 || lab_failed "the write does not hang"
}

# written NAME RESULT
written() {
    wait "$writer"
    is "$1" "$(<"$LAB_DIR/said")" "$2"
}

# No failover rescues a write unless the test causes it.
LAB_LUN_CONFIG+=$'\nio_timeout = 120s'
lab_up
array_is_proven a aborts-silent
start_hosts
check "the LUN is reserved" within 30000 none_pending
nap 2000 # until every process has seen the others' keys

reset_lun
is "a writes after a reset" "$(vm "$(writes 1 7)")" ok
nap 6000
is "a reset that drops nothing closes no connection" "$(closings)" 0

hang_write 2
reset_lun
written "a write that a reset has dropped completes" ok
is "one connection is closed for it" "$(closings)" 1
check "a stays on its paths" route_is a local

nap 2000 # a report of a reset just after a login is only a greeting
hang_write 3
black_hole a
check "a fails over" eventually route_is a "redirected b"
heal_path a 1
heal_path a 2
written "its write completes at the peer" ok
is "the VM overwrites the block" "$(vm "$(writes 4 7)")" ok
expect_route a local 40000
check "a has closed a connection for that write too" test "$(closings)" -ge 2
is "the copy after the login has not landed" "$(on_lun 7)" 4
is "nobody else has reset the LUN" "$(array log | grep -c 'task done')" 2

stop plugin-a-vm
stop proxy-a
echo 'reconnect = no' >>"$LAB_DIR/a/detour.conf"
start_proxy a
start_plugin a
expect_route a local
nap 2000
hang_write 5
reset_lun
written "with reconnect = no, the write still hangs after 15 s" ""
in_host san ss -K dst "$(address a san1)" or dst "$(address a san2)" >/dev/null 2>&1
is "a new login ends it" "$(vm "$(writes 6 7)")" ok
lab_end
