#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults
# Simulated stories in which the array keeps an old write.

# shellcheck source=tests/lib/sim.sh
. "$(dirname "$0")/../../lib/sim.sh"

check "a refused fence of a path is repeated" \
    holds '!stale && fences + own_fences >= 1 && wait < 22' seeds=3 "${COSTLY[@]}" \
    selector=round-robin depth=16 story='cut:1/0+45 busy+20'
check "a failed NVMe abort is no fence" \
    holds '!stale && fences >= 1' seeds=3 transport=nvme preempt=fails spdk=yes story=cut:1+25

site=(seeds=2 "${HASTY[@]}" think_ms=20)
check "keys that are lost while a plugin is down leave no stale write" \
    holds '!stale && wait < 14' "${site[@]}" story='cut:1/1+20 unplug:1/0+6 kill-plugin:1@0.3+12 forget@1'
check "nor does a peer that stops during a slow abort" \
    holds '!stale' "${site[@]}" seeds=6 plugins=2 abort_ms=25000 \
    story='cut:1/1+25 cut:1/0+5 pause-proxy:2@2+20'
check "nor does an NVMe abort whose failure is never reported" \
    holds '!stale' "${site[@]}" transport=nvme preempt=fails abort_ms=40000 bulk=no \
    story='cut:1/1+40 cut:1/0+6 isolate:1@1.5+30'
check "nor does a plugin's restart after a peer has reported that abort as unfinished" \
    holds '!stale && fences >= 1' "${site[@]}" seeds=3 transport=nvme preempt=fails bulk=no \
    story='cut:1/1+20 cut:1/0+3 isolate:1@6.5+10 kill-plugin:1@9'
check "also if that abort was of the peer that carried the write" \
    holds '!stale && failovers >= 1' "${site[@]}" seeds=60 hosts=3 transport=nvme preempt=fails spdk=yes \
    bulk=no story='redirect:1+4 cut:2/1@1.5+15 kill-plugin:1@8+6'
check "nor does a restart before that report, if the next plugin has only a peer" \
    holds '!stale' "${site[@]}" seeds=3 transport=nvme preempt=fails bulk=no \
    abort_ms=40000 story='cut:1/1+40 cut:1/0+25 isolate:1@4+6 kill-plugin:1@6'
check "a plugin resumes after a restart although the aborts of both hosts have failed" \
    holds 'wait < 60' "${site[@]}" seeds=10 hosts=2 transport=nvme preempt=fails spdk=yes bulk=no \
    story='cut:1/1+40 cut:1/0+4 burst:1@14+1 cut:2/1@14.5+25 kill-plugin:1@32'
check "zeroes that are resent through a peer with a lost controller leave no stale write" \
    holds '!stale && failovers >= 1' "${site[@]}" seeds=100 hosts=2 transport=nvme failback_s=2 \
    story='unplug:1+16 cut:2/0@4+40 cut:2/1@4+5'

site=("${HASTY[@]}" think_ms=500 abort_ms=15000)
check "a write that conflicts after a peer's fence has failed counts as unfinished" \
    holds 'wait < 12' "${site[@]}" seeds=10 hosts=2 connections=1 failback_s=2 pr_order=serial \
    preempt=partial story='redirect:2+15 cut:1/1@1.5+8'
check "so does one that a fenced NVMe peer has repeated on another controller" \
    holds '!stale && failovers >= 1' "${site[@]}" seeds=20 transport=nvme bulk=no story='redirect:1+20 cut:2/1@1.5+15'
check "however recently it was sent" \
    holds '!stale && failovers >= 1' "${site[@]}" seeds=40 transport=nvme bulk=no think_ms=1000 depth=1 \
    story='redirect:1+12 cut:2/1@1.5+8'
check "a host does not resume during a slow abort that it has not asked for" \
    holds 'wait < 12' "${site[@]}" seeds=12 bulk=no story='unplug:1+2 cut:2/1@1.5+8.4'
check "a rebooted host learns that its peer is still fencing its old key" \
    holds '!stale' "${site[@]}" seeds=3 hosts=2 think_ms=20 bulk=no connections=1 \
    story='redirect:1+20 cut:2/1@1+30 cut:2/0@1+7 reboot:1@1.3+9'
tap_end
