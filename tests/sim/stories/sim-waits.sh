#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: quick
# Stories in which a host waits for Linux instead of changing its route.

# shellcheck source=tests/lib/sim.sh
. "$(dirname "$0")/../../lib/sim.sh"

site=(think_ms=500 bulk=no selector=round-robin)
unnoticed='failovers + pr_out == 0 && excess < 1'
for array in aborts=silent preempt=partial proven=no; do
    # On LIO, a held write waits a second longer for the path's login than Linux does.
    [[ $array == preempt=partial ]] && excess=1.4 || excess=1
    check "with $array, one silent path causes no failover" \
        holds "failovers == 0 && !stale && excess < $excess && others < 0.5" "${site[@]}" $array story=cut:1/0+20
    check "but the loss of all paths does" \
        holds 'failovers >= 1 && h[1] < 5' "${site[@]}" $array story=unplug:1+8
done
check "on Fibre Channel, Linux gets its time within the budget too" \
    holds 'failovers == 0 && excess < 1' "${site[@]}" aborts=silent initiator=fc story=stall:1/0+19
check "a peer is not fenced for one silent path" \
    holds 'fences == 0' "${site[@]}" aborts=silent story='redirect:1+25 cut:2/0@2+20'
check "nor at failback, if that takes a reset that drops commands" \
    holds 'fences + resets == 0' think_ms=500 bulk=no initiator=fc aborts=silent preempt=partial \
    story='redirect:1+2 unplug:1@1+4 hang:2@4+28'
check "a host whose paths are back waits for its peer only within the budget" \
    holds 'h[1] < 28' "${site[@]}" proven=no story='unplug:1+5 hang:2@4+60'
check "also if one port loses the peer's commands" \
    holds 'h[1] < 28' "${site[@]}" proven=no initiator=fc story='unplug:1+5 lose:2/0@4+100'
check "the loss of the last path ends the wait" \
    holds 'failovers == 1 && h[1] < 6' "${site[@]}" proven=no story='cut:1/0+15 cut:1/1@4+11'
check "a failover whose fence cannot begin is called off" \
    holds 'excess < 5' "${site[@]}" think_ms=50 story='cut:1/1+30 busy:2,3+28'
# No new key can be saved, so the write that was on the path waits for its login.
until_login='failovers + pr_out == 0 && !stale && wait < 23'
check "so is one that cannot be recorded" \
    holds "$until_login" "${site[@]}" story='bad-disk:1+25 cut:1/0@1+20'
check "a hung local disk holds up nothing once the lost path is back" \
    holds "$until_login" "${site[@]}" story='slow-disk:1+40 cut:1/0@1+20'
check "hosts keep their routes while their paths log in again" \
    holds "$unnoticed" "${site[@]}" think_ms=100 pr_in_ms=600 story='drop+0.1 drop@3+0.1 drop@6+0.1'
check "also if the next drop finds their logins out of step" \
    holds 'failovers == 0' "${site[@]}" seeds=3 think_ms=100 io_us=60000 proven=no \
    story="$(echo drop@{0,2.3,4.6,6.9,9.2,11.5}+0.01)"
check "on NVMe, an earlier shared fault does not delay a failover" \
    holds 'failovers == 1 && h[1] < 2' "${site[@]}" transport=nvme think_ms=30 since_ms=32000 \
    story='cut/0+18 cut:1@32+10'
check "a long outage does not use up the budget" \
    holds 'failovers == 0' "${site[@]}" hosts=6 story=unplug+40
tap_end
