#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults
# A host ends the commands that a fence or a reset has dropped, and closes no
# connection otherwise.

# shellcheck source=tests/lib/sim.sh
. "$(dirname "$0")/../../lib/sim.sh"

site=(aborts=silent think_ms=500 bulk=no)
check "a fence starts no chain of resets" \
    holds 'reconnects >= 1 && resets == 0 && wait < 8 && others < 2' "${site[@]}" \
    story='stall:1+3 calm@70+1'
check "a fenced peer without a network resumes within seconds" \
    holds 'resets == 0 && h[2] < 8' "${site[@]}" story='unplug:1+15 isolate:2@3+10'
check "also under a load whose unit attentions jam its disks" \
    holds 'reconnects >= 1 && resets == 0 && h[2] < 8' "${site[@]}" think_ms=5 io_us=60000 plugins=2 \
    selector=round-robin story='unplug:1+15 isolate:2@3+10'
check "so do the hosts that a VM's start has fenced" \
    holds 'resets == 0 && h[2] < 8 && h[3] < 8' "${site[@]}" hosts=4 \
    story='isolate:2,3+25 start-vm:1@5'
check "a reset pauses the other hosts for seconds" \
    holds 'resets == 1 && failovers == 1 && others < 8' "${site[@]}" preempt=partial story=unplug:1+10
check "also if their paths are never idle" \
    holds 'reconnects >= 1 && !linux_resets && others < 8' "${site[@]}" think_ms=5 io_us=60000 plugins=2 \
    preempt=partial story=unplug:1+10
check "a host closes its only connection too" \
    holds 'reconnects >= 1 && resets == 0' "${site[@]}" paths=1 story='stall:1+3 calm@70+1'
for paths in paths=1 alua=standby; do
    check "and does not fail over if Linux gives that path up before the login ($paths)" \
        holds 'resets == 1 && failovers == 1 && others < 6' seeds=3 "${HASTY[@]}" aborts=silent hosts=8 "$paths" \
        connections=1 think_ms=50 io_us=8000 pr_ms=300 preempt=refused story=cut:1+10
done
check "an old-key fence that drops the commands of a new login starts no chain" \
    holds '!linux_resets' seeds=8 hosts=2 load=pages think_ms=300 bulk=no \
    selector=round-robin noop_s=2 fast_io_fail_s=2 polling_s=1 io_us=8000 pr_ms=300 pr_order=exclusive \
    aborts=silent abort_ms=1500 preempt=fails story='cut:2/1@2.1+32 reboot:2@3.3+2.7 pause-proxy:1@6.8+11'
check "a busy path that has just returned keeps its connection when the other is fenced" \
    holds 'own_fences >= 1 && reconnects == 0' seeds=4 "${site[@]}" hosts=2 think_ms=300 \
    fast_io_fail_s=2 polling_s=1 story='drop/0@1+7 heavy@10+10 drop/1@10+10'
check "an untested array's dropped commands end later, but start no chain" \
    holds 'resets == 1 && others > 10 && others < 18' seeds=2 aborts=silent proven=no hosts=5 think_ms=100 \
    io_us=60000 bulk=no preempt=refused story=unplug:1+10
check "the other LUNs of a session wait for its login" \
    holds 'reconnects == 1 && spared_failovers == 0 && spared_wait < 4' seeds=2 luns=3 aborts=silent \
    since_ms=25000 story='drop/0+45 stall:1%1@25+9'
for limit in luns=5 window=16; do
    check "a disk that is full below its depth is not left to Linux ($limit)" \
        holds 'fences >= 1 && resets == 0' $limit hosts=2 aborts=silent think_ms=1000 slow_ms=200 \
        story='burst:1%1+3 stall:1%1@2.5+9 calm@70+1'
done
check "20 s of overload cost a host at most one login, however many LUNs it has" \
    holds 'reconnects <= 3' seeds=3 aborts=silent luns=5 story=overload+20

slow_resets=(seeds=2 luns=3 preempt=refused abort_ms=6000 slow_ms=500 selector=round-robin story='heavy+9 cut:1@1+8')
for proven in yes no; do
    check "slow resets that drop nothing close no connection (proven=$proven)" \
        holds 'resets >= 3 && reconnects == 0' "${slow_resets[@]}" proven=$proven
done
check "an array that answers aborts keeps its connections, however long they take" \
    holds 'fences >= 1 && reconnects == 0' seeds=8 think_ms=500 bulk=no abort_ms=40000 story=stall:1+40

busy=(think_ms=5 io_us=60000 bulk=no proven=no)
check "busy hosts keep their connections if the array answers aborts" \
    holds 'resets >= 1 && reconnects == 0' "${busy[@]}" preempt=refused story=unplug:1+5
check "a slow abort on a tested array closes none" \
    holds 'fences >= 1 && reconnects == 0' think_ms=500 bulk=no abort_ms=15000 story=stall:1+16
for story in stall+10 slow+10 restart+5 cut/0+15; do
    check "nor does $story for all hosts" \
        holds 'reconnects == 0' "${busy[@]}" aborts=silent "story=$story"
done
check "a long queue of registrations closes at most one of 24 connections" \
    holds 'reconnects <= 1' "${site[@]}" hosts=12 pr_ms=500 pr_order=serial story=forget

tap_end
