#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: namespaces
# A peer whose writes hang reads no more requests, and then loses a network.
#
# Goal: it is not given up for being slow; but a network that is lost meanwhile
# is noticed as soon as ever, although TCP asks ever more seldom whether the
# peer reads again.
# Timeline: 0 the array holds all writes, a sends more than the connections take;
# 7 s the route has not moved; one of the peer's networks is cut and the writes
# are let go: <= 1.5 s the other network carries all.

# shellcheck source=tests/lib/ghost.sh
. "$(dirname "$0")/../../lib/ghost.sh"
lab_enter "$@"

LAB_LUN_CONFIG="requests_per_connection = 4
failback_after = 30m
failback_max = 30m
switch_limit = 0"
san_that_holds
image=$LAB_DIR/image
dd if=/dev/urandom of="$image" bs=1M count=64 status=none
lab_up
start_hosts
peers_stand_by a b c
redirect a b || lab_failed "$GHOST_WHY"

generation() {
    field plugin-a-vm .route.generation
}
before=$(generation)
hold slow at=medium
lab_start copy a nbdcopy --request-size=4194304 --queue-size=67108864 \
    "$image" "$(uri a)"
caught slow || lab_failed "$GHOST_WHY"
nap 7000
is "a peer that is slow for 7 s is kept" "$(generation)" "$before"

cut_network b 1
release slow
begin=$(now_ms)
check "all is written once the peer writes again, over one network" \
    within $((1500 * ${LAB_SLACK:-4})) gone copy
diag "after $(($(now_ms) - begin)) ms"
check "every bit is there, read on c" cmp -n 67108864 "$image" \
    <(nbdcopy "$(uri c)" -)
lab_end
