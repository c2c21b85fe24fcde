#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: kernel-hosts sg_reset
# Two LUNs share host a's only working iSCSI session.  A reset drops a write of the first.
#
# Goal: a closes the connection only if the result of prove allows it.  The second LUN,
# which has no fault, then waits for the login and does not fail over.

LAB_BACKEND=kernel LAB_FAST_IO_FAIL=5 LAB_SLOW=${LAB_SLOW:-2}
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
LAB_HOSTS=(a b)
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$(dirname "$0")/../../array/san.sh"

closings() {
    cat "$LAB_DIR"/log/p{lugin,roxy}-a* | grep -c 'closed its iSCSI connection'
}

# drop_write BYTE - to block 7 of the first LUN.
drop_write() {
    array rule "name=hang$1" op=write 'initiator=*:a' lun=1 lba=56 count=1 hold=before >/dev/null
    vm "$(writes "$1" 7)" >/dev/null 2>&1 &
    eventually array_holds "hang$1" 1 || lab_failed "the write does not hang"
    in_host b sg_reset --device --no-escalate /dev/sda >/dev/null
}

# second_map HOST
second_map() {
    in_host "$1" sh -c 'cat /sys/class/scsi_device/*:2/device/block/*/holders/*/dm/name' | uniq -d | grep .
}

# add_second_lun HOST
add_second_lun() {
    in_host "$1" sh -c 'echo 0 0 2 | tee /sys/class/scsi_host/*/scan' >/dev/null
    eventually second_map "$1" || lab_failed "$1 lacks the second LUN"
    printf '\n[lun second]\ndevice = /dev/mapper/%s\n' "$(second_map "$1")" >>"$LAB_DIR/$1/detour.conf"
}

second_is_ready() {
    [[ $(LAB_LUN=second status plugin-a-other route.phase 'peers.*.state') == $'local\nready' ]]
}

second_failovers() {
    grep -c 'local -> opening' "$LAB_DIR/log/plugin-a-other"
}

has_one_path() {
    (($(in_host a dmsetup status | grep -c ' F ') == 2))
}

is_written() {
    [[ $(on_lun 7) == 1 ]]
}

LAB_LUN_CONFIG+=$'\nio_timeout = 120s' # no failover rescues the write
lab_up
add_second_lun a
add_second_lun b
array_is_proven a aborts-silent
start_hosts
LAB_LUN=second start_plugin a other
check "the LUN is reserved" within 30000 none_pending
cut_path a 1
within 60000 has_one_path || lab_failed "Linux does not give the path up"
within 60000 second_is_ready || lab_failed "the second LUN does not come to rest"

before=$(second_failovers)
drop_write 1
check "a dropped write completes" within 30000 is_written
is "one connection is closed for it" "$(closings)" 1
check "the second LUN is on its local paths" eventually second_is_ready
is "and has not failed over during the login" "$(second_failovers)" "$before"

array_is_proven a drops-nothing
expect_route a local 40000
nap 2000 # a report of a reset just after a login is only a greeting
drop_write 2
nap 25000 # an unknown array would have lost it by now
is "an array that is known to answer aborts keeps its connection" "$(closings)" 1
in_host san ss -K dst "$(address a san2)" &>/dev/null # this array has dropped the write after all
lab_end
