#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: kernel-hosts
# A VM on host a fills its disks' queues with writes that are slow on any host.
# TRANSPORT=nvme or fc replaces iSCSI.
#
# Goal: writes of 2.5 s cause no failover, neither locally nor at a peer.  Writes of 7 s
# look like silence and cause one, but the next ones do not keep aborting them.

LAB_BACKEND=kernel KERNEL_SELECTOR=service-time KERNEL_ARRAYS=${TRANSPORT-} LAB_SLOW=${LAB_SLOW:-2}
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$LAB_TOP/tests/array/san.sh"
# shellcheck source=/dev/null
[[ ! ${TRANSPORT-} ]] || . "$LAB_TOP/tests/lib/$TRANSPORT.sh"
LAB_HOSTS=(a b)

moves() { cat "$LAB_DIR"/log/plugin-* | grep -Ec 'route (local|redirected) ->'; }

# burst MS COUNT - sets moved.
burst() {
    before=$(moves)
    check "$2 writes of $1 ms complete" slow_burst "$@"
    moved=$(($(moves) - before))
}

# Programs that have seen slow writes would be more patient.
restart_hosts() {
    local host
    for host in "${LAB_HOSTS[@]}"; do stop_plugin "$host"; done
    for host in "${LAB_HOSTS[@]}"; do stop_proxy "$host"; done
    start_hosts
    eventually none_pending || lab_failed "the LUN is not reserved"
}

lab_up
array set tas on >/dev/null
for host in "${LAB_HOSTS[@]}"; do array_is_proven "$host" aborts-answered; done

restart_hosts
burst 2500 200
is "without a failover" "$moved" 0
check "although a probe was late" logged plugin-a-vm 'seem only busy'

restart_hosts
ctl a redirect "$LAB_LUN" >/dev/null
expect_route a 'redirected*'
burst 2500 200
is "the busy peer is kept, and keeps its own paths" "$moved" 0
ctl a return "$LAB_LUN" >/dev/null
expect_route a local

if [[ ! ${TRANSPORT-} ]]; then
    restart_hosts
    burst 7000 100
    check "after $moved moves" test "$moved" -ge 1 -a "$moved" -le 8
fi
lab_end
