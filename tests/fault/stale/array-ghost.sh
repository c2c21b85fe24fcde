#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: quick; needs: namespaces
# A LIO under a name of its user's, of before Linux 6.1: PREEMPT AND ABORT ends
# what the reservation's holder has under way, and nothing of other hosts.
#
# Goal: what a host had in such an array when it was fenced never lands on newer
# data of its VMs.
# Timeline: 0 a loses its paths with a write in the array; a is redirected to b,
# where the write is repeated and another one follows; then the array goes on
# with the first one.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$(dirname "$0")/../../array/san.sh"
LAB_HOSTS=(b a) # b comes first, and holds the reservation

lab_up
array set vendor ACME
array set id 1 60014050000000000000000000000001
array rule op=pr-out sa=5 abort=holder optional=yes >/dev/null
start_proxy b
start_plugin b
check "b is local" eventually route_is b local
check "b serves" eventually proxy_is b serving
start_proxy a
start_plugin a
check "a is local" eventually route_is a local
check "b stands by for a" eventually peer_serves a b
check "a warns of LIO over iscsi://" logged plugin-a-vm 'does not work on LIO'
check_fails "and so does detourctl" '^problem: .* does not work on LIO' \
    in_host a "$BUILD/detourctl" --config "$LAB_DIR/a/detour.conf" check

array rule name=stuck op=write initiator="*:a" lba=0 hold=before count=1 \
    >/dev/null
vm "$(writes 1 0)" >"$LAB_DIR/first" &
writer=$!
check "a write of a's hangs in the array" eventually array_holds stuck 1
black_hole a
expect_route a "redirected b"
wait "$writer"
is "it is answered, through b, and so is the next one" \
    "$(cat "$LAB_DIR/first") $(vm "$(writes 2 0)")" "ok ok"
array release stuck >/dev/null
is "the newer one stands on the LUN" "$(on_lun 0)" 2
lab_end
