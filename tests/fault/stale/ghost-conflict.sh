#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: namespaces
# A write hangs in the array while its host loses the registration.  The host
# cannot log in again in time, and fails over.
#
# Goal: the host is fenced, although the write failed with a conflict and not
# with a path error.  Without that rule the old data ends on top.
# Timeline: the failover follows the conflict after open_timeout.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$(dirname "$0")/../../array/san.sh"
LAB_HOSTS=(a b)

# overwrite BLOCK - the VM writes 1 and then 2.  The first copy of 1 comes last.
overwrite() {
    local writer
    array rule name=old 'initiator=*:a' op=write "lba=$(($1 * 8))" count=1 \
        hold=before >/dev/null
    vm "$(writes 1 "$1")" "$(writes 2 "$1")" >"$LAB_DIR/said" &
    writer=$!
    check "a write hangs in the array" eventually array_holds old 1
    array rule name=login 'initiator=*:a' op=login response=0301 >/dev/null
    array lose keys >/dev/null
    wait "$writer"
    is "both writes succeed" "$(xargs <"$LAB_DIR/said")" "ok ok"
    array release old >/dev/null
    array forget all >/dev/null
}

lab_up
start_hosts
overwrite 7
is "the newer data stays" "$(on_lun 7)" 2

stop_plugin a >/dev/null
DETOUR_LEAVE_OUT=unended BUILD=$BUILD/rules start_plugin a
expect_route a local
check "b stands by" eventually peer_serves a b
overwrite 8
is "without the rule, the old data ends on top" "$(on_lun 8)" 1
lab_end
