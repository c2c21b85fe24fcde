#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: quick
# Fixed seeds of the simulator, and what single faults may cost.  All times are
# virtual.  SIM_HOSTS="3 16 32" sets the sizes for the faults that hosts share.
set -u

cd "$(dirname "$0")/../.." || exit 1
. tests/lib/tap.sh

[[ ${SANITIZE-} != *thread* ]] || skip_all "the simulator has only one thread"
SIM=${SIM_PROGRAM:-${BUILD:-build}/sim/sim}

# holds CONDITION SETTING... - every seed passes, and its figures meet this
# condition of awk.
holds() {
    local report fields
    report=$("$SIM" "${@:2}") || { echo "$report" && return 1; }
    while read -ra fields; do
        awk "END { exit !($1) }" "${fields[@]}" /dev/null || { echo "${fields[*]}" && return 1; }
    done <<<"$report"
}

finds() {
    "$SIM" "${@:2}" | grep "^FAILED $1"
}

check_fails "a story with an unknown host is refused" "cannot use fault 1" "$SIM" story=cut:4+1
for bad in seeds=0 failures=0 story= story=cut:1+ ignore=stal ignore=nodata idle=500 connections=0 \
    'match=('; do
    check_fails "$bad is refused" "cannot use" "$SIM" "$bad"
done
check_fails "a misspelt rule is no mutant" "no rule 'fense'" tests/sim/mutants "$SIM" fense
check "a failover without its fence is found" \
    finds data without=fence seeds=5 story=cut:1+5
check "also after the array has lost its keys" \
    finds data without=fence seeds=3 bulk=no think_ms=20 story='forget cut:1@0.01+5'
is "seeds repeat exactly" "$("$SIM" seeds=5 report=1)" "$("$SIM" seeds=5 report=1)"

costly=(aborts=silent pr_ms=100 pr_order=serial)
unnoticed='failovers + pr_out + resets == 0 && wait <= control + 1'
for n in ${SIM_HOSTS:-3 16}; do
    site=("hosts=$n" "seeds=$((n > 3 ? 1 : 4))" "${costly[@]}")
    check "$n hosts ride out a switch's reboot" holds "$unnoticed" "${site[@]}" story=cut/0+20
    check "$n hosts ride out a controller's reboot" holds "$unnoticed" "${site[@]}" story=drop/0+10
    check "$n hosts ride out dropped connections" holds "$unnoticed" "${site[@]}" story=drop+0.1
    check "$n hosts resume on their own paths after an outage" \
        holds "failovers + fences + resets == 0 && pr_out <= 5 * $n &&
               wait <= control + 2 + pr_out / 10" "${site[@]}" story=drop+15
    check "half of $n hosts lose the SAN, and the others do not notice" \
        holds 'resets == 0 && wait <= 3 && others < 0.2' \
        "${site[@]}" bulk=no "story=cut:1-$((n / 2))+20"
done

site=(seeds=3 "${costly[@]}")
check "one host's silent cable costs about a second" \
    holds 'failovers == 1 && wait < 1.3' "${site[@]}" bulk=no story=cut:1/0+8
check "the plugins of a host choose the same peer" \
    holds 'fences == 1 && resets == 0' "${site[@]}" seeds=8 bulk=no plugins=3 story=cut:1+4
check "NVMe hosts ride out a switch's reboot" \
    holds "$unnoticed" "${site[@]}" hosts=6 transport=nvme selector=round-robin story=cut/0+12
check "after a minute, a quiet host sends under three commands a second" \
    holds 'commands < 3 * (65 * 10 + 235 * 3)' idle=100 story=calm+300
check "a VM's start does not stall a host that has lost only its network" \
    holds 'fences == 0 && wait < 1' "${site[@]}" story='isolate:1+15 start-vm:2@3'
check "a port that is not ready costs no reset" \
    holds 'fences >= 1 && resets == 0' "${site[@]}" bulk=no story='cut:1+10 busy+3'
check "nor does one that becomes ready after the refusal" \
    holds 'fences >= 1 && resets == 0' "${site[@]}" seeds=6 paths=1 bulk=no story='cut:1+5 flaky+3'
check "a blocked path is not fenced" \
    holds "$unnoticed" "${site[@]}" path_fence=yes selector=round-robin story=drop+0.1
check "a refused fence of a path is repeated" \
    holds 'own_fences >= 1' "${site[@]}" path_fence=yes story='cut:1/0+45 busy+20'
check "a failed NVMe abort is no fence" \
    holds 'fences >= 1' seeds=3 transport=nvme preempt=fails spdk=yes story=cut:1+25
check "SPDK restarts after every host has been fenced" \
    holds 'fences >= 3' transport=nvme spdk=yes story='drill:1 drill:2@15 drill:3@30 restart@45+1'
check "nothing is added to an abort that stops the whole LUN" \
    holds 'resets == 0' seeds=3 pr_order=exclusive abort_ms=15000 story=cut:1+25
check "an array without APTPL and aborts can fence" \
    holds 'resets == 1' preempt=refused aptpl=refused bulk=no story=cut:1+5

site=(seeds=2 noop_s=2 fast_io_fail_s=2 polling_s=1 selector=round-robin think_ms=20)
check "keys that are lost while a plugin is down leave no stale write" \
    "$SIM" "${site[@]}" story='cut:1/1+20 unplug:1/0+6 kill-plugin:1@0.3+12 forget@1'
check "nor does a peer that stops during a slow abort" \
    "$SIM" "${site[@]}" plugins=2 abort_ms=40000 story='cut:1/1+25 cut:1/0+5 pause-proxy:2@2+20'
check "nor does an NVMe abort whose failure is never reported" \
    "$SIM" "${site[@]}" transport=nvme preempt=fails abort_ms=40000 \
    story='cut:1/1+40 cut:1/0+6 isolate:1@1.5+30'

check "nor does a write that conflicts after a peer's fence has failed" \
    "$SIM" "${site[@]}" seed=106 hosts=2 think_ms=500 connections=1 failback_s=2 pr_order=serial \
    abort_ms=15000 preempt=partial story='redirect:2@0.416+15.546 cut:1/1@1.916+7.953'
check "gone fences a dead host that has booted without paths" \
    "$SIM" seeds=4 story='cut:3+25 death:3@0.1+1.1'

site=(seeds=4 noop_s=2 fast_io_fail_s=2 polling_s=1 selector=round-robin bulk=no)
check "a host does not resume during a slow abort that it has not asked for" \
    "$SIM" "${site[@]}" seeds=12 think_ms=500 path_fence=yes abort_ms=15000 \
    story='unplug:1+2 cut:2/1@1.5+8.4'
check "the commands that a reset drops cause no further failover" \
    holds 'failovers == 1 && resets <= 1' seed=2 seeds=2 hosts=6 think_ms=500 io_us=60000 aborts=silent \
    preempt=refused bulk=no story=drop:2+3
check "nor does a failback fence its peer for them" \
    holds 'resets == 2' seeds=2 hosts=4 think_ms=500 bulk=no aborts=silent preempt=partial \
    story='unplug:1+2 cut:2@7+3'
check "a path that has long been dead holds no copy of a slow write" \
    holds 'resets == 0' seeds=3 bulk=no aptpl=forgets story='drop/1+15 restart@8+1'
check "one plugin's fence serves the host's other plugin" \
    holds 'resets == 0' "${site[@]}" hosts=2 plugins=2 think_ms=500 selector=service-time seeds=12 \
    pr_ms=300 pr_order=exclusive abort_ms=1500 story=cut:1/0+9
check "a port that hangs for all hosts moves no route, even after 30 s" \
    holds 'failovers == 0' bulk=no think_ms=500 story=stall/1+38
check "a second peer notices that a dead path's registration was not replaced" \
    holds 'allowed !~ /EARLIER_ABORT/' "${site[@]}" bulk=yes plugins=2 think_ms=20 abort_ms=25000 \
    story='cut:1/1+25 cut:1/0+5 pause-proxy:2@2+20'
check "a host with a dead path waits for its peer's slow abort" \
    holds 'resets == 0' "${site[@]}" pr_order=exclusive abort_ms=15000 story=cut:1/1+20
check "a restarted plugin returns to its peer without a fence" \
    holds 'fences == 0' "${site[@]}" story='redirect:1+5 kill-plugin:1@1'
check "a paused proxy's old probe is no evidence" \
    holds 'fences == 0' bulk=no story='unplug+4.6 pause-proxy:1@0.06+4'
check "nor is a dead host's heartbeat that it reads late" \
    holds 'fences == 1' seeds=4 bulk=no story='pause-proxy:2,3+2.7 vanish:1@2+15'
check "hosts wait their turn after a loss of keys" \
    holds 'failovers == 0' hosts=6 paths=4 pr_ms=500 pr_order=serial story=forget
check "a brief ANA change moves no route" \
    holds 'failovers == 0' seeds=6 transport=nvme story=transition+0.25
check "nor does one slow probe" \
    holds 'failovers == 0' seeds=12 paths=1 idle=100 story=slow+0.13
check "a rebooted host waits for its slow REGISTER" \
    holds 'fences == 0' plugins=2 pr_ms=500 aptpl=refused story=reboot:2+6
check "and for its first probe of a slow array" \
    holds 'fences == 0' seeds=2 think_ms=500 story='slow+12 reboot:1@4+2'
check "a calm peer's first probe is no evidence against an older one" \
    holds 'failovers == 0' seeds=4 hosts=2 paths=1 think_ms=500 story=slow@65.081+0.858
check "NVMe hosts wait for a controller that was lost at the end of an outage" \
    holds 'failovers == 0' seeds=3 transport=nvme paths=1 noop_s=2 bulk=no story=unplug+1.95

site=(seeds=3 think_ms=500 connections=1 noop_s=2 polling_s=1 selector=round-robin)
check "a key that is replaced during its fence costs no reset" \
    holds 'resets == 0' "${site[@]}" hosts=2 bulk=no story='cut:1/0@0.2+4.46 busy@0.99+5.44'
check "gone repeats a fence that meets a port in transition" \
    holds 'fences == 1' "${site[@]}" story='death:2+12 transition@2+3'
check "gone knows of a plugin's unfinished abort" \
    holds 'resets == 1' "${site[@]}" think_ms=20 bulk=no abort_ms=400000 \
    story='redirect:3+2 cut:1@1.3+20 death:1@1.5+20 drain:2+4'
check "a repeated NVMe fence does not block the only connection" \
    "$SIM" "${site[@]}" hosts=2 think_ms=100 transport=nvme preempt=fails pr_ms=500 \
    story='cut:1+16 isolate:1@8.4+2.8'
check "hosts wait for slow commands that change no key" \
    holds 'failovers == 0' "${site[@]}" path_fence=yes fast_io_fail_s=2 pr_ms=500 pr_order=serial \
    aptpl=refused story=drop/0+18
check "but not because they were slow earlier" \
    holds 'wait < 15' think_ms=500 bulk=no noop_s=2 polling_s=1 \
    story='slow@0+14 forget@1 forget@30 busy:1@30+25'
check "a failback repeats a refused NVMe fence at once" \
    holds 'wait < 25' "${site[@]}" think_ms=100 bulk=no transport=nvme preempt=fails spdk=yes \
    failback_s=2 fast_io_fail_s=2 story='drop:1+4 busy@6+22 isolate:2@14+3'
check "gone waits for a dead host's write that the network has delayed" \
    "$SIM" "${site[@]}" seeds=6 think_ms=100 bulk=no story='unplug:1+12 crawl:1@2+8 vanish:1@2.4+20'
check "two slow aborts of one proxy cost each other no reset" \
    holds 'resets == 0' "${site[@]}" think_ms=100 bulk=no fast_io_fail_s=2 pr_ms=20 abort_ms=15000 \
    story=cut:2,3/0+8
check "a rebooted host learns that its peer is still fencing its old key" \
    holds 'allowed !~ /EARLIER_ABORT/' "${site[@]}" hosts=2 think_ms=20 bulk=no fast_io_fail_s=2 \
    abort_ms=15000 story='redirect:1+20 cut:2/1@1+30 cut:2/0@1+7 reboot:1@1.3+9'
check "but a path that was lost long before costs it no reset" \
    holds 'resets == 0' bulk=no think_ms=500 story='cut:1/1+90 reboot:2@60+5 death:1@80+10'

site=(seeds=6 plugins=3 think_ms=400 bulk=no connections=1 failback_s=2 noop_s=2 fast_io_fail_s=2
    polling_s=1 selector=round-robin)
check "a host's plugins take turns at fencing their dead peer" \
    holds 'resets == 0' "${site[@]}" hosts=2 pr_ms=20 story='redirect:1+20 death:2@1+8'
check "so do its plugin and its proxy" \
    holds 'resets == 0' "${site[@]}" hosts=2 plugins=1 think_ms=100 pr_ms=100 abort_ms=1500 \
    story='redirect:1+20 cut:2@1+8'
check "a killed proxy's turn delays no fence" \
    holds 'wait < 4' "${site[@]}" hosts=2 plugins=1 think_ms=100 abort_ms=2000 \
    story='cut:2@1+20 kill-proxy:1@2.4+0.5'
site+=(abort_ms=15000)
check "plugins wait for another one's slow abort of their old key" \
    holds 'resets == 0' "${site[@]}" seeds=3 story='cut/0@1+30 cut/1@1+7'
check "a host does not fail over during that abort" \
    holds 'failovers + resets == 0' "${site[@]}" plugins=1 think_ms=100 abort_ms=25000 \
    story='cut:2/0@1+40 cut:2/1@1+7 isolate:2@1+10'
check "a key that is half replaced when its fence begins costs no reset" \
    holds 'resets == 0' "${site[@]}" seeds=20 pr_order=serial pr_ms=300 story=death:2@1+5
site+=(pr_order=exclusive pr_ms=100)
check "plugins wait for the slow fence that another one has asked for" \
    holds 'resets == 0' "${site[@]}" selector=service-time story=cut:2/0@1+20
check "which they do not take for an outage of the array" \
    holds 'wait < others + 3' "${site[@]}" think_ms=1000 story=cut:2@1+20
check "a host waits for that fence before Linux has noticed the dead path" \
    holds 'resets == 0' "${site[@]}" plugins=1 think_ms=100 noop_s=20 story=cut:2/0@1+30

site=(seeds=5 think_ms=100 bulk=no 'story=redirect:1+40 hang:2@2+40 lease:1@2.3+50')
check "a peer has a dead client's write fenced" "$SIM" "${site[@]}"
check "which would otherwise land" finds data without=left-behind shrink=0 "${site[@]}"

check "a paused proxy's old fence does not cover a later death" \
    holds 'fences == 2' seeds=3 bulk=no \
    story='isolate:2@1+9 start-vm:3@4 pause-proxy:1@7.3+19 cut:2@23.5+25 vanish:2@24+30'
# Only this order of threads sends a write in the millisecond of the kill.
check "settled waits for a write that has just begun" "$SIM" seed=104839871

check "random stories pass" "$SIM" "seeds=${SIM_SEEDS:-100}" failures=3
tap_end
