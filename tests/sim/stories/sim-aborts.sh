#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults
# Simulated fences that are slow or concurrent cost no LUN RESET.

# shellcheck source=tests/lib/sim.sh
. "$(dirname "$0")/../../lib/sim.sh"

check "nothing is added to an abort that stops the whole LUN" \
    holds 'resets == 0 && others < 15.2' seeds=3 pr_order=exclusive abort_ms=15000 story=cut:1+25
check "a path that was lost long before costs a rebooted peer no reset" \
    holds 'resets == 0 && wait < 2' bulk=no think_ms=500 since_ms=59000 \
    story='cut:1/1+90 reboot:2@60+5 death:1@80+10'

site=(seeds=3 "${HASTY[@]}" bulk=no)
check "one plugin's fence serves the host's other plugin" \
    holds 'resets == 0 && wait < 6' "${site[@]}" hosts=2 plugins=2 think_ms=500 selector=service-time \
    seeds=12 pr_ms=300 pr_order=exclusive abort_ms=1500 story=cut:1/0+9
check "a host with a dead path waits for its peer's slow abort" \
    holds 'resets == 0 && wait < 18' "${site[@]}" seeds=4 pr_order=exclusive abort_ms=15000 story=cut:1/1+20
site+=(connections=1)
check "a key that is replaced during its fence costs no reset" \
    holds 'resets == 0 && wait < 8' "${site[@]}" hosts=2 think_ms=500 fast_io_fail_s=5 \
    story='cut:1/0@0.2+4.46 busy@0.99+5.44'
check "two slow aborts of one proxy cost each other no reset" \
    holds 'resets == 0 && wait < 11' "${site[@]}" pr_ms=20 abort_ms=15000 story=cut:2,3/0+8

site+=(seeds=6 plugins=3 think_ms=400 failback_s=2)
check "a host's plugins take turns at fencing their dead peer" \
    holds 'resets == 0 && wait < 2' "${site[@]}" hosts=2 pr_ms=20 story='redirect:1+20 death:2@1+8'
check "so do its plugin and its proxy" \
    holds 'resets == 0 && wait < 4' "${site[@]}" hosts=2 plugins=1 think_ms=100 pr_ms=100 abort_ms=1500 \
    story='redirect:1+20 cut:2@1+8'
check "a manual redirect stays with the peer whose fence is slow" \
    holds 'wait < 11' seeds=8 plugins=2 think_ms=500 connections=1 failback_s=2 pr_ms=500 pr_order=serial \
    abort_ms=15000 story='hang:2@0.2+8.4 redirect:2@0.48+4.5 cut:2/1@0.9+1.3'
check "and flap damping does not count it" \
    holds 'seconds < 80' seeds=2 think_ms=300 damps_soon=yes failback_s=2 abort_ms=60000 pr_ms=100 \
    story='hang:2@0.2+7 redirect:2@0.48+10 hang:2@30.2+7 redirect:2@30.48+10 hang:2@60.2+7 redirect:2@60.48+10'
check "a killed proxy's turn delays no fence" \
    holds 'wait < 4' "${site[@]}" hosts=2 plugins=1 think_ms=100 abort_ms=2000 \
    story='cut:2@1+20 kill-proxy:1@2.4+0.5'
site+=(abort_ms=15000)
check "plugins wait for another one's slow abort of their old key" \
    holds 'resets == 0 && excess < 17' "${site[@]}" seeds=3 story='cut/0@1+30 cut/1@1+7'
check "a host does not fail over during that abort" \
    holds 'failovers + resets == 0 && excess < 27' "${site[@]}" plugins=1 think_ms=100 abort_ms=25000 \
    story='cut:2/0@1+40 cut:2/1@1+7 isolate:2@1+10'
check "a key that is half replaced when its fence begins costs no reset" \
    holds 'resets == 0 && others < 0.2' "${site[@]}" seeds=20 pr_order=serial pr_ms=300 story=death:2@1+5
site+=(pr_order=exclusive pr_ms=100)
check "plugins wait for the slow fence that another one has asked for" \
    holds 'resets == 0 && wait < 19' "${site[@]}" selector=service-time story=cut:2/0@1+20
check "which they do not take for an outage of the array" \
    holds 'wait < others + 3' "${site[@]}" think_ms=1000 story=cut:2@1+20
check "a host waits for that fence before Linux has noticed the dead path" \
    holds 'resets == 0 && excess < 16' "${site[@]}" plugins=1 think_ms=100 noop_s=20 story=cut:2/0@1+30
tap_end
