#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: quick
# Load that looks like a fault, and faults that look like load.

# shellcheck source=tests/lib/sim.sh
. "$(dirname "$0")/../../lib/sim.sh"

STAYS='failovers + fences + resets == 0'

for san in initiator=iscsi initiator=fc transport=nvme; do
    check "$san: a burst of slow writes stays on a host with one LUN" \
        holds "$STAYS && wait < 16" $san story=burst:1
    check "$san: and beside LUNs that share the tags" \
        holds "$STAYS && spared_wait < 1" $san hosts=2 luns=4 think_ms=500 story=burst:1%1
    check "$san: an overload causes no failover" holds "$STAYS" $san story=overload+15
    check "$san: a long tail causes at most one" holds 'failovers <= 1' $san story=tail+20
    check "$san: writes that are slower than the grace still end" \
        holds 'aborted <= 5 && wait < 70' $san think_ms=500 failback_s=2 slow_ms=7000 story=burst:1
    check "$san: silence under a brisk load costs a second, although the queues fill" \
        holds 'failovers == 1 && wait < 2.2' $san hosts=2 think_ms=1000 failback_s=1 slow_ms=200 \
        since_ms=2500 story='burst:1+3 stall:1@2.5+6'
done
check "so do those that fill shallow queues, on an array that drops aborted commands" \
    holds 'wait < 2 * control' think_ms=500 plugins=2 failback_s=2 slow_ms=7000 queue_depth=4 \
    aborts=silent story=burst:1@0.2+12
check "a host with one path sits a burst out too" holds "$STAYS" paths=1 story=burst:1
check "so does a LUN whose session another LUN has filled" \
    holds "$STAYS" luns=2 window=32 story=burst:1%2
check "under a brisk load, another LUN's answers show that the port works" \
    holds "$STAYS" hosts=2 luns=2 think_ms=5 bulk=no slow_ms=1200 story=burst:1%1@1
check "a busy peer is kept" \
    holds 'failovers == 1 && fences == 0' story='redirect:1+15 burst:1@1'
for san in initiator=fc preempt=refused; do
    check "$san: a host whose load keeps its peer busy fails back, and aborts nothing" \
        holds 'others < 1 && fences == 1 && !aborted' seeds=3 $san aborts=silent hosts=2 bulk=no \
        since_ms=62000 story='unplug:1+5 burst:1@6+65'
done
check "a host that gets only BUSY fails over after the grace" \
    holds 'failovers == 1 && wait > 4 && wait < 6' story=reject:1+10
check "so does one whose paths go silent behind a burst" \
    holds 'failovers == 1 && wait < 12' initiator=fc slow_ms=1200 story='burst:1 cut:1@0.5+20'
check "silence right after a failback costs a second again" \
    holds 'failovers == 2 && wait < 1.5' failback_s=1 story='stall:1+2 stall:1@9+3'
tap_end
