#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults
# Simulated faults that hosts share.  SIM_HOSTS="3 16 32" sets the sizes.

# shellcheck source=tests/lib/sim.sh
. "$(dirname "$0")/../../lib/sim.sh"

for n in ${SIM_HOSTS:-3 16}; do
    site=("hosts=$n" "seeds=$((n > 3 ? 1 : 4))" "${COSTLY[@]}")
    # A host with a write on the lost path needs three commands of 0.1 s, in series.
    own_fences="!stale && failovers + fences + resets == 0 && pr_out <= 7 * $n && excess < 0.5 + 0.3 * $n"
    check "$n hosts ride out a switch's reboot" holds "$own_fences" "${site[@]}" story=cut/0+20
    check "$n hosts ride out a controller's reboot" holds "$own_fences" "${site[@]}" story=drop/0+10
    check "$n hosts ride out dropped connections" holds "$UNNOTICED" "${site[@]}" story=drop+0.1
    check "$n hosts resume on their own paths after an outage" \
        holds "failovers + fences + resets == 0 && pr_out <= 5 * $n &&
               wait <= control + 2 + pr_out / 10" "${site[@]}" story=drop+15
    check "half of $n hosts lose the SAN, and the others do not notice" \
        holds "failovers == $((n / 2)) && resets == 0 && wait <= 3 && others < 0.2" \
        "${site[@]}" bulk=no "story=cut:1-$((n / 2))+20"
done

site=(seeds=3 "${COSTLY[@]}")
check "NVMe hosts ride out a switch's reboot" \
    holds '!stale && failovers == 0 && excess < 2.7' "${site[@]}" aborts=answered hosts=6 transport=nvme selector=round-robin story=cut/0+12
check "a blocked path is not fenced" \
    holds "$UNNOTICED" "${site[@]}" selector=round-robin story=drop+0.1
check "after a minute, a quiet host sends under three commands a second" \
    holds "$UNNOTICED && commands < 3 * (65 * 10 + 235 * 3)" idle=100 story=calm+300
check "a port that hangs for all hosts moves no route" \
    holds "$UNNOTICED" bulk=no think_ms=500 story=stall/1+38
check "nor does a brief ANA change" holds "$UNNOTICED" seeds=6 transport=nvme story=transition+0.25
check "a paused proxy's old probe is no evidence" \
    holds "$UNNOTICED" bulk=no story='unplug+4.6 pause-proxy:1@0.06+4'

stays='failovers + fences + resets == 0'
check "one slow probe moves no route" \
    holds "$stays && wait < 1.2" seeds=12 paths=1 idle=100 story=slow+0.13
check "a calm peer's first probe is no evidence against an older one" \
    holds "$stays && wait < 1.2" seeds=4 hosts=2 paths=1 think_ms=500 story=slow@65.081+0.858
check "NVMe hosts wait for a controller that was lost at the end of an outage" \
    holds 'failovers + resets == 0 && excess < 1' seeds=3 transport=nvme paths=1 noop_s=2 bulk=no story=unplug+1.95
check "a path that has long been dead holds no copy of a slow write" \
    holds "$stays && excess < 2" seeds=3 bulk=no aptpl=forgets story='drop/1+15 restart@8+1'
check "hosts wait their turn after a loss of keys" \
    holds "$stays && wait < 17" hosts=6 paths=4 pr_ms=500 pr_order=serial story=forget
check "hosts wait for slow commands that change no key" \
    holds "$stays && wait < 22" seeds=3 "${HASTY[@]}" think_ms=500 connections=1 \
    pr_ms=500 pr_order=serial aptpl=refused story=drop/0+18
check "but not because they were slow earlier" \
    holds 'wait < 15' think_ms=500 bulk=no noop_s=2 polling_s=1 \
    story='slow@0+14 forget@1 forget@30 busy:1@30+25'
tap_end
