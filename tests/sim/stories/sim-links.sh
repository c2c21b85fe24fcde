#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults
# Links that stay up, but lose commands or hold writes.

# shellcheck source=tests/lib/sim.sh
. "$(dirname "$0")/../../lib/sim.sh"

site=(think_ms=300 bulk=no failback_s=2)
STAYS='failovers + fences == 0'

for san in initiator=fc transport=nvme; do
    check "$san: a host whose writes hang leaves for a peer whose writes complete" \
        holds 'failovers == 1 && h[1] < 10' "${site[@]}" $san zeroes=no story='hang:1+25'
    check "$san: it stays if the writes of all hosts hang" \
        holds "$STAYS" "${site[@]}" $san story=hang+25
done
check "a host leaves a lossy link once, and stays away although probes pass" \
    holds 'failovers == 1 && frozen < 20' "${site[@]}" initiator=fc think_ms=100 loss=30 story=lossy:1/0+100
check "it leaves a serving peer whose writes hang" \
    holds 'h[1] < 12' "${site[@]}" initiator=fc zeroes=no story='unplug:1+40 hang:2@3+25'
check "all hosts stay while a shared port loses commands" \
    holds "$STAYS" "${site[@]}" think_ms=100 loss=100 story=lossy/0+50
check "also after one has lost them all for a while" holds "$STAYS" "${site[@]}" story=lose/0+20
check "a hung HBA port costs the budget where fences are costly" \
    holds 'failovers >= 1 && h[1] > 19 && h[1] < 24' "${site[@]}" initiator=fc proven=no story=lose:1/0+28
check "shorter waits for Linux add up" \
    holds 'failovers == 1 && h[1] < 13' "${site[@]}" proven=no selector=round-robin \
    story='stall:1/0+12 stall:1/0@20+12 stall:1/0@40+12'
check "those that all hosts share do not" \
    holds "$STAYS" "${site[@]}" proven=no selector=round-robin story='stall/0+12 stall/0@20+12 stall:1/0@40+12'
for array in preempt=partial preempt=refused; do
    check "$array: a host keeps waiting if its fence would drop every host's commands" \
        holds "$STAYS && others < 1" "${site[@]}" initiator=fc aborts=silent $array story=stall:1/0+28
done
check "or if SCST would stop them all for its held writes" \
    holds "$STAYS && others < 1" "${site[@]}" aborts=silent pr_order=exclusive abort_ms=15000 story=hang:1+28
status_says() { says " ctl .*$1" said "${@:2}"; }
check "status says so, and names the remedy" \
    status_says 'a fence would stall every host.*multipathd fail path' "${site[@]}" think_ms=1000 depth=1 \
    aborts=silent pr_order=exclusive abort_ms=15000 story=hang:1+55
check "and the price of a redirect" \
    status_says 'pauses the other hosts too: detourctl redirect' "${site[@]}" think_ms=1000 depth=1 \
    aborts=silent pr_order=exclusive abort_ms=15000 story=hang:1+55
check "which a cheap fence does not have" \
    status_says 'meanwhile: detourctl redirect' "${site[@]}" think_ms=1000 depth=1 story=hang:1+55
resets_drop=(think_ms=500 bulk=no initiator=fc aborts=silent preempt=refused)
check "hosts whose commands a fence has dropped blame no path of their own" \
    says ' h[23] ctl .*(time out on path|fail path sd|optics|detourctl redirect)' 'ctl_lines && !said' \
    "${resets_drop[@]}" seeds=2 think_ms=50 pr_ms=100 story=unplug:1+20
check "a path that does lose commands is named, also after its host's fence" \
    says ' h1 .*time out on path' said "${site[@]}" initiator=fc story=lose:1/0+70
check "hosts whose commands a fence has dropped do not fail over in turn" \
    holds 'failovers <= 5' "${resets_drop[@]}" hosts=8 seeds=6 story=cut:1-4+20
check "with open-iscsi, which ends dropped commands, two silent hosts fail over at once" \
    holds 'wait < 15' "${resets_drop[@]}" initiator=iscsi hosts=4 seeds=2 story=stall:1,2+40
check "a host that stops responding after another one waits only for a limited time" \
    holds 'wait < 100' "${resets_drop[@]}" seeds=5 story='stall:2+120 stall:1@3+120'
check "idle NVMe namespaces do not make silent paths look full" \
    holds 'failovers == 1 && wait < 2.2' transport=nvme idle_luns=7 hosts=2 seeds=6 think_ms=20 depth=32 bulk=no \
    failback_s=1 story=stall:1+6
check "writes that wait for a peer's slow direct flush are not lost" \
    holds 'failovers == 1 && fences == 0' hosts=2 bulk=no slow_ms=9000 failback_s=1 \
    story='cache+60 rescan:1@1 redirect:1@3+45 heavy@5+15'
tap_end
