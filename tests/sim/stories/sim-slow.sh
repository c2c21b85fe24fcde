#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: quick
# Slow requests are not chased, and detour's own reads keep no array overloaded.

# shellcheck source=tests/lib/sim.sh
. "$(dirname "$0")/../../lib/sim.sh"

site=(think_ms=300 bulk=no)
STAYS='failovers + fences == 0'
ONE_TRY='failovers == 1 && !others_fenced && excess < 10'

for san in initiator=fc transport=nvme; do
    check "$san: a slow block costs one failover" holds "$ONE_TRY" "${site[@]}" $san story=slow-block:1+20
    check "$san: a serving peer is not left for it" \
        holds 'failovers == 1 && fences == 0 && excess < 1' "${site[@]}" $san story='redirect:1+40 slow-block:1@5+20'
done
check "nor is it moved again if the peer's other writes cannot be seen" \
    holds "$ONE_TRY" "${site[@]}" iostats=no block_ms=25000 story=slow-block:1+25
check "a costly fence is not spent on it" holds "$STAYS" "${site[@]}" proven=no block_ms=25000 story=slow-block:1+25
check "a failback waits for it, and fences nobody" \
    holds '!others_fenced && excess < 1' "${site[@]}" since_ms=10000 story='unplug:1+5 slow-block:1@10+20'
check "so does one that is about to begin" \
    holds '!others_fenced && excess < 10' "${site[@]}" initiator=fc polling_s=1 seeds=3 since_ms=10000 \
    story='unplug:1+5 slow-block:1@26+20'
check "after a failover in vain, the next slow block stays" \
    holds 'failovers == 1 && excess < 1' "${site[@]}" hosts=2 since_ms=340000 story='slow-block:1+20 slow-block:1@340+20'
check "but a path that stops responding is still left" \
    holds 'failovers == 2 && wait < 3' "${site[@]}" hosts=2 initiator=fc since_ms=340000 \
    story='slow-block:1+20 cut:1/0@340+20'
check "a serving peer whose link does lose commands is left" \
    holds 'failovers >= 2 && h[1] < 25' "${site[@]}" initiator=fc think_ms=50 loss=30 story='unplug:1+70 lossy:2/0@2+60'
check "only one peer is tested" \
    says 'a peer loses commands; test' 'said == 1' "${site[@]}" hosts=4 story=slow-block:1+20

for san in initiator=fc transport=nvme; do
    check "$san: a LUN with a QoS limit recovers from a burst" \
        holds "$STAYS && wait < 1" $san think_ms=500 bulk=no hosts=8 lun_qos=yes iops=100 slow_ms=1 since_ms=30000 \
        story='throttle+40 burst:1@2+3'
    check "$san: without counters, no host moves if the writes of all hang" \
        holds "$STAYS" "${site[@]}" think_ms=100 $san iostats=no story=hang+25
    check "$san: nor for a burst" holds "$STAYS" $san iostats=no story=burst:1
done
check "without counters, a host whose writes hang still leaves" \
    holds 'failovers == 1 && h[1] < 10' "${site[@]}" initiator=fc iostats=no zeroes=no story=hang:1+28
tap_end
