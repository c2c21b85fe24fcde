#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: kernel-hosts idle
# The serving peer's kernel fails a write that the array still holds on a dead
# path.  The peer's other path returns, and no other route exists.
#
# Goal: the dead path is fenced before the write is sent to that peer again.
# With RESTART=1 that peer's proxy is killed in between.
# Timeline: the hosts boot in 15 s; the kernel gives the write up after 5 s.

LAB_BACKEND=kernel
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$(dirname "$0")/../../array/san.sh"
LAB_HOSTS=(a b)

is_held() {
    (($(array held old1) + $(array held old2) == 1))
}

# While the paths are only blocked, dm-multipath could still resend it itself.
kernel_gave_up() {
    [[ $(field proxy-b '.luns[0].lun_status |
        (.verdict.reason | startswith("no path left")) and .orphans == 0') == true ]] &&
        proxy_is b waiting
}

lab_up
start_hosts
black_hole a
check "a fails over" within 60000 route_is a "redirected b"
for port in 1 2; do
    array rule "name=old$port" 'initiator=*:b' op=write lba=56 "port=$port" \
        count=1 hold=before optional=yes >/dev/null
done
vm "signal.alarm(180); $(writes 1 7)" "$(writes 2 7)" >"$LAB_DIR/said" &
writer=$!
check "a write hangs in the array" within 30000 is_held
other=$((1 + $(array held old1)))
array forget "old$other" >/dev/null
black_hole b
check "b loses both paths, and its kernel fails the write" \
    within 60000 kernel_gave_up
if [[ ${RESTART-} ]]; then
    lab_signal proxy-b KILL
    lab_kill proxy-b KILL
    start_proxy b
fi
heal_path b "$other"
wait "$writer"
is "both writes succeed" "$(xargs <"$LAB_DIR/said")" "ok ok"
array release >/dev/null
is "the newer data stays" "$(on_lun 7)" 2
lab_end
