#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: quick
# Simulated kernels that disagree about the LUN.  The judges require durable flushes
# and forbid false errors.

# shellcheck source=tests/lib/sim.sh
. "$(dirname "$0")/../../lib/sim.sh"

site=(seeds=2 bulk=no failback_s=2)
new_cache='cache+30 reboot:1@1+1'
for transport in scsi nvme; do
    check "a peer that knows of no cache flushes, on $transport" \
        holds 'failovers == 1 && wait < 0.5' "${site[@]}" transport=$transport since_ms=8000 \
        story="$new_cache redirect:1@9+8"
    check "it passes a failed flush on" \
        holds 'failovers == 1' "${site[@]}" transport=$transport \
        story="$new_cache redirect:1@9+8 bad-flush@11+4"
done
check "so it does for a host that has never seen the LUN" \
    holds 'failovers >= 1' "${site[@]}" story="$new_cache unplug:1@1+15"
check "and beside a standby path, through a transition" \
    holds 'failovers == 1 && excess < 1.5' "${site[@]}" alua=standby since_ms=8000 \
    story="$new_cache redirect:1@9+18 transition@12+0.5"

protected='redirect:1+4 protect@1+2 rescan:1@2 calm+20'
check "a host does not fail back to a read-only device" \
    holds 'failovers == 1 && fences == 0 && wait < 0.5' "${site[@]}" story="$protected"
check "nor does its next plugin" \
    holds 'fences == 0 && wait < 2' "${site[@]}" story="$protected stop-plugin:1@10"
check "also if that device appears while the peer is opened" \
    holds 'failovers >= 1' seeds=20 think_ms=100 failback_s=2 initiator=fc abort_ms=15000 \
    story='unplug:2+13 reboot:2@1+1 protect@13+2.5 calm@13+15'
check "or turns read-only while a redirected plugin is down" \
    holds 'failovers == 2' "${site[@]}" think_ms=300 \
    story='redirect:1+8 kill-plugin:1@1+2 protect@1.5+1 rescan:1@2 calm+25'
check "a redirect that is refused keeps the local protection" \
    holds 'failovers == 0' "${site[@]}" think_ms=300 \
    story='pause-proxy:2,3@0.9+6 redirect:1@1+3 protect@1.1+0.5 rescan:1@1.3 calm+30'
check "it waits for its only peer's restart" \
    holds 'wait < 6' "${site[@]}" hosts=2 story="$protected stop-proxy:2@10+3"
check "it leaves a peer that has become read-only" \
    holds 'failovers == 2 && fences == 0 && wait < 3' "${site[@]}" \
    story='redirect:1+12 protect@1+2 rescan:2@2'
check "a flush after a failover is true although NVMe's covers only its own controller" \
    holds 'failovers >= 1' seeds=4 transport=nvme cache=yes think_ms=20 bulk=no zeroes=no story='redirect:1@1+3'
check "zeroes there end with a flush, whose failure the VM gets" \
    holds '!failovers' seeds=3 transport=nvme cache=yes think_ms=30 bulk=no story=bad-flush+4
tap_end
