#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: kernel-hosts sg_reset
# A reset drops a write of host a.  No result of prove says that the array drops commands.
#
# Goal: a closes only the connection that has the write.  It does so late, but long before
# Linux's timeout.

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

is_written() {
    [[ $(on_lun 7) == 1 ]]
}

LAB_LUN_CONFIG+=$'\nio_timeout = 120s' # no failover rescues the write
lab_up
start_hosts
check "the LUN is reserved" within 30000 none_pending
nap 2000 # until every process has seen the others' keys

array rule name=hang op=write 'initiator=*:a' lba=56 count=1 hold=before >/dev/null
vm "$(writes 1 7)" >/dev/null 2>&1 &
eventually array_holds hang 1 || lab_failed "the write does not hang"
in_host b sg_reset --device --no-escalate /dev/sda >/dev/null
nap 7000
is "a keeps its connections at first" "$(closings)" 0
check "but the write completes" within 15000 is_written
nap 5000
is "one connection is closed for it" "$(closings)" 1
lab_end
