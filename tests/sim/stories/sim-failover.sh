#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: quick
# What one host's simulated fault may cost.

# shellcheck source=tests/lib/sim.sh
. "$(dirname "$0")/../../lib/sim.sh"

site=(seeds=3 "${COSTLY[@]}" bulk=no)
alone='resets == 0 && others < 0.2'
check "one host's silent cable costs about a second, where fences are cheap" \
    holds "$alone && failovers == 1 && wait < 1.3" "${site[@]}" aborts=answered story=cut:1/0+8
check "the plugins of a host choose the same peer" \
    holds "$alone && fences == 1 && wait < 1.5" "${site[@]}" seeds=8 plugins=3 story=cut:1+4
check "a port that is not ready costs no reset" \
    holds 'fences >= 1 && resets == 0 && wait < 4' "${site[@]}" story='cut:1+10 busy+3'
check "nor does one that becomes ready after the refusal" \
    holds 'fences >= 1 && resets == 0 && wait < 4' "${site[@]}" seeds=6 paths=1 story='cut:1+5 flaky+3'
check "an array without APTPL and aborts can fence" \
    holds 'resets == 1 && wait < 1.5 && others < 0.2' preempt=refused aptpl=refused bulk=no story=cut:1+5
for fault in cut unplug drop; do
    check "on LIO, $fault of all paths does not wait for Debian's timers" \
        holds 'failovers == 1 && wait < 2' preempt=partial bulk=no story=$fault:1+18
done
check "the commands that a reset drops cause no chain of failovers" \
    holds 'failovers <= 2 && resets <= 2 && !linux_resets' seeds=2 hosts=6 think_ms=500 io_us=60000 \
    aborts=silent preempt=refused bulk=no story=drop:2+3
check "nor does a failback fence its peer for them" \
    holds 'resets <= 2 && !linux_resets' seeds=2 hosts=4 think_ms=500 bulk=no aborts=silent preempt=partial \
    story='unplug:1+2 cut:2@7+3'
check "a restarted plugin returns to its peer without a fence" \
    holds "$alone && fences == 0 && wait < 1" seeds=4 "${HASTY[@]}" bulk=no \
    story='redirect:1+5 kill-plugin:1@1'
check "a rebooted host waits for its slow REGISTER" \
    holds "$alone && fences == 0 && wait < 9" plugins=2 pr_ms=500 aptpl=refused story=reboot:2+6
check "and for its first probe of a slow array" \
    holds 'fences + resets == 0 && wait < 8' seeds=2 think_ms=500 story='slow+12 reboot:1@4+2'

site=(seeds=3 transport=nvme preempt=fails connections=1 noop_s=2 polling_s=1 selector=round-robin)
check "a repeated NVMe fence does not block the only connection" \
    holds 'excess < 8 && others < 0.2' "${site[@]}" hosts=2 pr_ms=500 story='cut:1+16 isolate:1@8.4+2.8'
check "a host whose standby peers must all be fenced connects to another" \
    holds 'failovers >= 1' "${site[@]}" seeds=8 connections=2 hosts=6 think_ms=500 spdk=yes pr_ms=300 pr_in_ms=100 \
    pr_order=serial abort_ms=1500 \
    story='unplug:3@0.14+31 cut:6@1.64+16 vanish:6@2.45+4.6 stop-plugin:1-3@4 vanish:3@5.7+9'
check "flap damping that repeated NVMe fences have caused ends with them" \
    holds 'failovers <= 6' "${site[@]}" hosts=2 think_ms=50 failback_s=2 pr_order=serial \
    story='cut:2/1@0.5+150'
check "a failback repeats a refused NVMe fence at once" \
    holds 'wait < 25' "${site[@]}" bulk=no spdk=yes failback_s=2 fast_io_fail_s=2 \
    story='drop:1+4 busy@6+22 isolate:2@14+3'
check "SPDK restarts after every host has been fenced" \
    holds 'fences >= 3 && excess < 1' transport=nvme spdk=yes \
    story='drill:1 drill:2@15 drill:3@30 restart@45+1'
tap_end
