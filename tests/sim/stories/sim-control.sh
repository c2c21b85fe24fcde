#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: quick
# The control is fair, and SCST and LIO wait only for their disks.

# shellcheck source=tests/lib/sim.sh
. "$(dirname "$0")/../../lib/sim.sh"

site=(hosts=2 bulk=no failback_s=2)
same='excess < 0.1 && control < wait + 0.1'

# The same faults
check "the control stands still while the story freezes the plugin" \
    holds "wait > 3 && $same && others_control < 0.1" "${site[@]}" story=pause-plugin:1+4
for fault in kill-plugin stop-plugin; do
    check "$fault: also while it keeps the plugin down, but not for the restart" \
        holds 'control > 3 && control < 4.02 && excess < 1.5' "${site[@]}" story=$fault:1+4
done
check "a frozen plugin that is killed holds the control no longer" \
    holds 'control < 1.1' "${site[@]}" story='pause-plugin:1+6 kill-plugin:1@1'
check "a frozen proxy is detour's own fault" \
    holds 'wait > 0.3 && control < 0.1' "${site[@]}" story='redirect:1+4 pause-proxy:2@1+3'
check "Linux's resets drop the commands of the other hosts' controls" \
    holds 'control_resets > 0 && others_control > 29' "${site[@]}" hosts=4 initiator=fc aborts=silent story=lose:1+62

# The same requests
check "overlapping slow writes wait for each other on both sides" \
    holds "wait > 4 && $same" "${site[@]}" hosts=3 luns=2 zeroes=no story=heavy+10
check "both sides meet the same slow commands" \
    holds "$same" "${site[@]}" seeds=8 think_ms=500 tail_in=8 slow_ms=500 story=tail+2
check "and lose the same ones on one link" \
    holds "failovers || $same" "${site[@]}" seeds=8 think_ms=500 initiator=fc proven=no loss=4 story=lossy:1/0+0.2
check "the control's wait goes on after the end of detour's run" \
    holds 'seconds < 10 && control > 29.9' "${site[@]}" ignore=stuck think_ms=20 initiator=fc story=lose:1+2

# Nothing of detour's
check "the control does not wait for the logins after detour has closed a connection" \
    holds 'reconnects > 0 && others > 2 && others_control < 0.1' "${site[@]}" hosts=4 aborts=silent preempt=partial \
    story=death:1+15
check "nor for the commands that detour's reset has dropped" \
    holds 'resets > 0 && others > 4 && others_control < 0.1 && !control_resets' "${site[@]}" hosts=4 initiator=fc \
    aborts=silent preempt=partial story=death:1+15

# Aborts and logins that wait for the disk
scst=("${site[@]}" hosts=3 aborts=silent pr_order=exclusive abort_waits=disk)
lio=("${site[@]}" preempt=partial abort_waits=disk)
for fault in cut death; do
    check "on SCST, the fence after a $fault pauses no other host" \
        holds 'fences > 0 && others < 0.1' "${scst[@]}" abort_ms=15000 story=$fault:1+15
done
check "but it stops them all while the disk holds a write" \
    holds 'others > 5' "${scst[@]}" story='hang:1+15 death:1@1+20'
check "or executes a slow one" \
    holds 'others > 5' "${scst[@]}" block_ms=15000 story='slow-block:1 death:1@1+20'
check "SCST holds the commands of a new session for such a write" \
    holds 'control > 14' "${scst[@]}" paths=1 block_ms=10000 story='slow-block:1 drop:1@1+0.1'
check "and LIO the login" \
    holds 'control > 19' "${lio[@]}" paths=1 block_ms=10000 story='slow-block:1 drop:1@1+0.1'
tap_end
