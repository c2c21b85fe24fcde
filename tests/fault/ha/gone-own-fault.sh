#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: namespaces prlimit
# All hosts are healthy, but the detourctl that guards a start lacks descriptors or
# memory, or is paused.  A write of a hangs meanwhile.
#
# Goal: that start does not pass, and no host is fenced.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$LAB_TOP/tests/array/san.sh"
LAB_HOSTS=(b c h4 h5 a)
LAB_LUN_CONFIG="probe_timeout = 10s
io_timeout = 25s
standby_peers = 4"

GONE=("$BUILD/detourctl" --config "$LAB_DIR/b/detour.conf" gone --any)

# limited LIMIT... - one start under each limit of prlimit, all at once.
limited() {
    local limit starts=()
    for limit; do
        in_host b prlimit --core=0 "$limit" "${GONE[@]}" --wait 8s 2>&1 &
        starts+=($!)
    done
    wait "${starts[@]}"
}

lab_up
start_hosts
array rule name=old 'initiator=*:a' op=write lba=56 count=1 hold=before >/dev/null
vm "$(writes 1 7)" >/dev/null 2>&1 &
eventually array_holds old 1 || lab_failed "the array holds no write"

# The limits that are just too small depend on the libraries.
limited --nofile={8..14} >"$LAB_DIR/log/starts"
check "a start that lacks descriptors says so" logged starts 'this host cannot ask it'
if [[ ! ${SANITIZE-} ]]; then
    limited --as={64..112..8}000000 >>"$LAB_DIR/log/starts"
    check_fails "one that lacks memory does not blame the certificates" '' logged starts 'renew'
fi
check_fails "none has passed" '' logged starts '^all clear'
is "no host is fenced" "$(array preempts)" ''
array release >/dev/null

lab_signal proxy-c STOP
lab_start start b "${GONE[@]}" --wait 60s --follow
is_connected() { in_host b ss -Htnp dst "$(address c net1)" | grep -q detourctl; }
eventually is_connected || lab_failed "the start does not ask c"
lab_signal start STOP
nap 3500
lab_signal start CONT
check "a start that was paused does not take its timeout for silence" \
    eventually logged start 'peer c, .*cannot ask it: .*pause'
lab_signal proxy-c CONT
check "it asks again, and passes" eventually logged start '^all clear'
wait "${LAB_PID[start]}"
unset 'LAB_PID[start]'
is "without a fence" "$(array preempts)" ''
lab_end
