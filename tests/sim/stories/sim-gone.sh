#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults
# Simulated starts of VMs beside dead and silent hosts.

# shellcheck source=tests/lib/sim.sh
. "$(dirname "$0")/../../lib/sim.sh"

site=(seeds=3 bulk=no think_ms=300)
check "a start among healthy hosts takes no time" \
    holds "start < 0.5 && $UNNOTICED" "${site[@]}" story=start-vm:1@1
check "a dead host costs one fence, and the 7 s until its heartbeats are overdue" \
    holds 'fences == 1 && start < 7.5 && others < 0.2' "${site[@]}" story='vanish:1+20 start-vm:2@12'
check "also if aborts are costly" \
    holds '!stale && fences == 1 && start < 7.5' "${site[@]}" proven=no story='cut:1+40 vanish:1@0.5+40'
check "a start does not give up while no fence is possible" \
    holds '!stale && start > 30' "${site[@]}" story='cut:1+90 death:1@0.5+90 busy+60'
check "an earlier fence does not cover a host that has registered again" \
    holds '!stale' "${site[@]}" story='isolate:3+60 start-vm:1@5 cut:3@20+40 vanish:3@20.5+40'
check "a host that has lost only its network pauses for about a second at each cheap fence" \
    holds '!refused && start < 3.7 && wait < 1.2' "${site[@]}" story='isolate:1+25 start-vm:2@5 start-vm:3@12'
check "costly ones are spaced out, and the next start waits" \
    holds 'fences == 1 && start > 10 && !refused && wait < 8' "${site[@]}" "${COSTLY[@]}" \
    story='isolate:1+32 start-vm:2@3 start-vm:3@17'
check "a host whose proxy is stopped proves that it lives, and is not fenced" \
    holds "start < 4 && $UNNOTICED" "${site[@]}" "${COSTLY[@]}" story='stop-proxy:1+20 start-vm:2@3'
check "nor is one that only the starting host cannot reach" \
    holds "start < 8 && $UNNOTICED" "${site[@]}" "${COSTLY[@]}" story='split:1,2+20 start-vm:2@3'
check "a proxy's restart blocks no start" \
    holds "start < 3 && $UNNOTICED" "${site[@]}" "${COSTLY[@]}" story='stop-proxy:1+1 start-vm:2@0.2'
for array in aborts=answered aborts=silent; do
    check "$array: a switch's reboot that parts all hosts causes no fence" \
        holds "$UNNOTICED" "${site[@]}" $array hosts=4 story='isolate+60 start-vm@5 start-vm@40'
done
check "the last host starts VMs when all others have shut down" \
    holds '!refused && start < 0.6 && !fences' "${site[@]}" "${COSTLY[@]}" story='shutdown:2,3+30 start-vm:1@15'
for array in transport=scsi transport=nvme paths=1; do
    for reserve in auto manual; do
        check "$array, reserve=$reserve: a start neither waits for a host in maintenance nor fences it" \
            holds '!refused && start < 0.6 && others < 0.2 && !fences && !resets' "${site[@]}" $array reserve=$reserve \
            story='shutdown:3+30 start-vm:1@10 start-vm:2@18'
    done
    check "$array: a host that has returned from a clean stop is fenced when it dies" \
        holds '!stale && fences >= 1' "${site[@]}" $array \
        story='stop-plugin:3+4 stop-proxy:3+4 start-vm:1@2 cut:3@10+20 vanish:3@10.5+20'
    check "$array: a stop with a write in the array is not marked as clean" \
        holds '!stale && fences >= 1' "${site[@]}" $array "${HASTY[@]}" settles=no \
        story='isolate:3+16 cut:3+9 stop-plugin:3@5+30 stop-proxy:3@5+30 vanish:3@16+20'
done
for array in transport=scsi transport=nvme initiator=fc; do
    check "$array: a start does not wait for a host that had lost a path before its shutdown" \
        holds '!refused && start < 0.6 && !resets' "${site[@]}" $array story='unplug:3/0+60 shutdown:3@20+30 start-vm:1@32'
done
check "or for one whose lost path still has its key" \
    holds 'start < 0.6 && !fences' "${site[@]}" "${HASTY[@]}" \
    story='stop-plugin:3+40 unplug:3/0@1+40 shutdown:3@10+30 start-vm:1@27'
check "without a reservation, a host that is off is fenced once, and then blocks no start" \
    holds '!stale && !refused && fences == 1 && resets == 1 && start < 4.5' "${site[@]}" reserve=manual \
    story='cut:3+30 death:3@0.5+30 start-vm:1@12 start-vm:2@18'
check "also if the array has lost its key" \
    holds '!stale && !refused && resets == 1' "${site[@]}" reserve=manual \
    story='cut:3+30 death:3@0.5+30 forget@0.6 start-vm:1@12 start-vm:2@18'
check "but a silent one is waited for" \
    holds '!stale && start > 10 && fences == 0' "${site[@]}" reserve=manual story='cut:3+18 vanish:3@0.5+20'
check "a reboot while a lost reservation is restored does not hide a dead host's write" \
    holds '!stale' seeds=8 hosts=2 paths=4 pr_ms=300 story='cut:1+30 forget@0.3 reboot:2@1.6+4 vanish:1@7+20'
check "a dead host whose key an NVMe target has lost is waited for" \
    holds '!stale' "${site[@]}" transport=nvme story='cut:1+30 forget@0.2 death:1@0.3+35'
# Such a LUN is never reserved, and status says so.
early=(transport=nvme preempt=early 'ignore=status,stuck')
for how in death vanish; do
    check "$how: on an NVMe target that cannot fence, a start waits for the quiesce time" \
        holds '!stale && !refused && start < 29' "${site[@]}" "${early[@]}" story="cut:1+30 $how:1@0.5+30"
done
check "but not for a host in maintenance" \
    holds 'start < 0.6' "${site[@]}" "${early[@]}" story='shutdown:3+20 start-vm:1@12'

check "gone fences a dead host that has booted without paths" \
    holds '!stale && others < 0.2' seeds=4 story='cut:3+25 death:3@0.1+1.1'
check "a dead host's heartbeat that a paused proxy reads late is no evidence" \
    holds 'fences == 1 && wait < 0.2' seeds=4 bulk=no story='pause-proxy:2,3+2.7 vanish:1@2+15'
check "a paused proxy's old fence does not cover a later death" \
    holds '!stale && fences == 2' seeds=3 bulk=no \
    story='isolate:2@1+13 start-vm:3@4 pause-proxy:1@11.3+19 cut:2@27.5+25 vanish:2@28+30'
check "gone takes no heartbeat of a host that is booting for evidence" \
    holds '!stale' seeds=10 aborts=silent story='cut:1+7 vanish:1@0.4+1.8'
check "also if its plugin starts first, after a longer wait" \
    holds '!stale' seeds=8 aborts=silent story='cut:1+15 vanish:1@0.4+1.8 kill-plugin:1@0.5+7 kill-proxy:1@0.5+8.5'
check "gone waits for its fence although that NVMe host has booted" \
    holds '!(stale && fences)' seeds=8 transport=nvme think_ms=500 bulk=no selector=round-robin abort_ms=15000 \
    story='cut:2/1+20 vanish:2@0.5+5.5'
check "and for such a host that cannot register" \
    holds '!stale' seeds=8 transport=nvme think_ms=500 bulk=no selector=round-robin proven=no \
    story='cut:1/0+12 busy+20 death:1@0.5+1'
check "of two hosts, one that boots slowly is not taken for a TLS fault" \
    holds '!stale' seeds=8 hosts=2 think_ms=500 bulk=no story='cut:1+15 slow-disk:1@0.3+12 vanish:1@0.4+1'
check "nor are two of three hosts that boot during the question" \
    holds '!stale' seeds=12 think_ms=500 bulk=no story='cut:1-2+15 vanish:1-2@0.4+4'
check "gone's fence is repeated if the fencer's own disks go offline" \
    holds '!stale' seeds=20 "${HASTY[@]}" hosts=2 plugins=2 think_ms=300 bulk=no connections=1 \
    abort_ms=40000 story='cut:2/1@2+32 vanish:2@6.7+4.6 unplug:1@8.1+10'
check "settled waits for a write that has just begun" \
    holds '!stale' seeds=20 think_ms=2000 bulk=no story='hang:1+2 kill-vm:1'
site=(seeds=8 settles=no think_ms=100 bulk=no)
check "without settled, the start waits for a killed VM's write" \
    holds '!stale' "${site[@]}" story='hang:1+3 kill-vm:1@0.3'
check "also if that write is abandoned, and is not fenced yet" \
    holds '!stale' "${site[@]}" abort_ms=15000 story='cut:1+20 kill-vm:1@0.3'
check "or its plugin has crashed" \
    holds '!stale' "${site[@]}" story='hang:1+6 kill-plugin:1@0.3+3 kill-vm:1@0.4'
check "or a peer has it" \
    holds '!stale' "${site[@]}" story='redirect:1+12 hang:2@2+4 kill-vm:1@2.3'
for transport in scsi nvme; do
    check "$transport: or its host dies after heartbeats have shown it alive" \
        holds '!stale' "${site[@]}" transport=$transport story='hang:1+12 hang:2,3+4 kill-vm:1@0.2 vanish:1@3+20'
done
for device in no yes; do
    check "device=$device: or its host's proxy is stopped" \
        holds '!stale' "${site[@]}" device=$device story='stop-proxy:1+30 hang:1@1+25 kill-vm:1@2'
done
check "also on a host without a key" \
    holds '!stale' "${site[@]}" hosts=2 story='stop-proxy:1+17 unplug:1@0.5+15 hang:2@3+14 kill-vm:1@4'
check "also if that host then dies" \
    holds '!stale' "${site[@]}" story='stop-proxy:1+25 redirect:1+9 hang:2@3+20 kill-vm:1@3.5 vanish:1@5+20'
check "that wait ends with the write, and fences nobody" \
    holds 'start < 8 && !fences' "${site[@]}" seeds=4 "${COSTLY[@]}" story='stop-proxy:1+30 hang@1+3 start-vm:2@2'
check "a stopped plugin's write is ended by a fence of its host" \
    holds '!stale && !refused' "${site[@]}" seeds=4 plugins=2 story='cut:1+5 kill-plugin:1@0.5+70 start-vm:2@15'
check "a plugin that has stopped in order blocks no start" \
    holds 'start < 0.5' "${site[@]}" seeds=4 story='stop-plugin:1+10 start-vm:2@5'
check "busy hosts delay a start by little more than their slowest write" \
    holds 'start < others + 0.2' seeds=4 think_ms=2 depth=8 io_us=40000 bulk=no story=start-vm:1@1
check "and by as little beside a dead host" \
    holds 'start < 9.9' seeds=2 think_ms=2 depth=8 io_us=40000 bulk=no story=vanish:1+8
check "a killed VM's writes that wait for room in a busy device are dropped" \
    holds '!stale && !failovers' seeds=8 think_ms=500 story='burst:1@0.5+12 kill-vm:1@4'
check "gone waits for the fence of an NVMe peer that has carried a write" \
    holds '!stale || allowed ~ /NVME_OWN/' seeds=8 transport=nvme think_ms=300 "${HASTY[@]}" abort_ms=15000 \
    story='unplug:1+20 cut:2/1@2.4+30 death:1@5.3+30'
check "but does not repeat a fence that the client has completed" \
    holds 'fences <= 3' seeds=4 hosts=4 transport=nvme bulk=no "${HASTY[@]}" \
    story='unplug:1+40 cut:2@3+9 death:4@25+20'
check "gone does not give up because the only fencer is drained for a moment" \
    holds '!stale' seeds=6 hosts=2 think_ms=300 bulk=no abort_ms=25000 story='cut:2+30 death:2@0.5+30 drain:1@7+2'
check "nor if it is drained at first" \
    holds '!stale' seeds=4 hosts=2 think_ms=300 bulk=no story='drain:1+12 cut:2@1+30 death:2@1.5+30'
check "gone fences a frozen peer that has carried the writes of a host that has booted" \
    holds '!stale' seeds=6 bulk=no aborts=silent "${HASTY[@]}" \
    story='redirect:1+30 hang:2@1+25 pause-proxy:2@1.2+25 vanish:1@1.3+0.2 stop-plugin:1@1.4+25'

site=(seeds=3 connections=1 noop_s=2 polling_s=1 selector=round-robin)
check "gone repeats a fence that meets a port in transition" \
    holds 'fences == 1 && resets == 0' "${site[@]}" think_ms=500 story='death:2+12 transition@2+3'
check "gone knows of a plugin's unfinished abort" \
    holds '!stale && resets <= 3' "${site[@]}" think_ms=20 bulk=no abort_ms=400000 \
    story='redirect:3+2 cut:1@1.3+20 death:1@1.5+20 drain:2+4'
check "gone waits for a dead host's write that the network has delayed" \
    holds '!stale && others < 0.2' "${site[@]}" seeds=6 bulk=no story='unplug:1+12 crawl:1@2+8 vanish:1@2.4+20'
check "and fences a dead host whose last heartbeat the network has delayed" \
    holds '!stale && fences >= 1' seeds=20 think_ms=500 bulk=no story='cut:2+16 crawl:2@0.3+2.5 vanish:2@0.7+19'
check "a host that dies twice is fenced although it is booting again" \
    holds '!stale' seeds=24 plugins=2 think_ms=500 connections=1 failback_s=2 noop_s=5 fast_io_fail_s=2 \
    polling_s=1 cache=yes pr_order=exclusive \
    story='vanish:1@0.98+1.739 vanish:1@3.306^3+2.076 flaky@1.882+0.288 unplug:1@0.98+8.211'
check "gone is not clear because the only fencer stops during the question" \
    holds '!stale' seeds=6 hosts=2 plugins=2 think_ms=300 bulk=no failback_s=2 \
    "${HASTY[@]}" io_uring=no pr_ms=20 abort_ms=15000 \
    story='cut:2/0@2.661+32 cut:2/1@2.661+7.185 stop-proxy:1@11.655+3.67 death:2@3.868+7.83'
check "the only survivor fences a dead host, although it cannot fence its own old key" \
    holds '!stale && fences >= 1' seeds=3 hosts=2 think_ms=200 bulk=no "${HASTY[@]}" abort_ms=400000 \
    story='cut:1/1+55 reboot:1@1+5 cut:2@44+30 death:2@44.5+30'
check "also beside a drained host" \
    holds '!stale' seeds=3 think_ms=200 bulk=no "${HASTY[@]}" abort_ms=400000 \
    story='drain:1+90 cut:2/1+55 reboot:2@1+5 cut:3@44+30 death:3@44.5+30'
check "gone waits for a rebooted peer whose fence fails, because it has carried the dead host's writes" \
    holds '!stale' seeds=8 think_ms=200 bulk=no "${HASTY[@]}" abort_ms=120000 \
    story='redirect:3+40 cut:1/1@2+65 cut:1/0@2+5.5 death:3@3.3+100 reboot:1@7.5+5'
check "a VM's start fences no host if all have booted before the SAN" \
    holds 'fences == 0' think_ms=1000 bulk=no story='cut@10+80 reboot@11+5 start-vm:1@60'

# On SCST, host 2 does not fail over for its own hung writes, which would fence it.
site=(seeds=5 bulk=no aborts=silent pr_order=exclusive 'story=redirect:1+40 hang:2@2+40 lease:1@2.3+50')
check "a peer has a dead client's write fenced" holds '!stale && others < 0.2' "${site[@]}"
check "which would otherwise land" finds data without=left-behind "${site[@]}"
check "a peer that an NVMe target has forgotten costs the booted host no series of fences" \
    holds 'fences <= 4' seeds=5 transport=nvme think_ms=500 \
    story='redirect:1+38 cut:2@1.5+40 forget@1.7 lease:1@9+4'
tap_end
