#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults
# A write that was on a lost path ends by the cheapest evidence.

# shellcheck source=tests/lib/sim.sh
. "$(dirname "$0")/../../lib/sim.sh"

site=(seeds=2 think_ms=300 bulk=no selector=round-robin)
check "a lost port costs cheap fences, and under a second" \
    holds '!stale && own_fences >= 1 && failovers + resets == 0 && excess < 1' "${site[@]}" story=cut/0+20
check "one host's lost path pauses no other host" \
    holds '!stale && others < 0.1 && excess < 1' "${site[@]}" story=drop:1/0+20
check "a port that 32 hosts lose costs at most two resets" \
    holds '!stale && resets <= 2 && failovers == 0 && excess < 4' "${site[@]}" seeds=1 think_ms=500 hosts=32 \
    preempt=partial story=drop/0+8
check "a reset that drops commands starts no chain, although Linux gives the closed paths up" \
    holds 'resets == 1 && others < 7' seeds=4 think_ms=500 fast_io_fail_s=2 polling_s=1 aborts=silent \
    preempt=partial story=cut:1+2.3
check "where a fence stalls other hosts, a path that soon logs in saves it" \
    holds '!stale && pr_out == 0' "${site[@]}" aborts=silent preempt=partial story=drop/0+7
check "slow writes alone cause no fence" \
    holds 'fences + own_fences + resets == 0' "${site[@]}" initiator=fc story=overload+20

fc=("${site[@]}" initiator=fc adisc=yes)
check "Fibre Channel paths that return with their old logins are aborted, without a reset" \
    holds '!stale && own_fences >= 2 && resets == 0 && excess < 7' "${fc[@]}" 'story=cut+10 unplug@0.5+9.5'
check "so is each controller's in a rolling upgrade" \
    holds '!stale && resets == 0 && failovers == 0' "${fc[@]}" think_ms=2000 seeds=6 \
    'story=unplug/0+15 unplug/1@30+15'
check "a write that Linux repeats at once is noticed too" \
    holds '!stale && own_fences >= 1' "${site[@]}" think_ms=50 initiator=fc fast_io_fail_s=0 \
    'story=cut:1/0+20 unplug:1/0@0.5+19'
check "a single such path needs a reset" \
    holds '!stale && resets >= 1' "${fc[@]}" paths=1 'story=cut+10 unplug@0.5+9.5'
check "but not after a boot, whichever process starts first" \
    holds '!stale && resets == 0' "${fc[@]}" seeds=6 'story=drop:1/0+40 reboot:1@15+5'
check "without a reservation, a write in flight waits for a path" \
    holds '!stale && failovers >= 1 && excess < 1' "${site[@]}" reserve=manual story=cut:1+20
check "and one lost path is still fenced" \
    holds '!stale && own_fences >= 1 && excess < 1' "${site[@]}" reserve=manual story=cut/0+20
# A busy port takes writes, but no key.
keyless=("${site[@]}" seeds=4 reserve=manual "${HASTY[@]}" aborts=silent)
check "a path that is lost again before it has the key needs a reset" \
    holds '!stale' "${keyless[@]}" 'story=cut:1/1+8 busy:1/1@7+10 cut:1/1@12+20'
for dev_loss_s in 0 1; do
    check "also if Linux fails the write, and the key's own path returns (dev_loss_s=$dev_loss_s)" \
        holds '!stale' "${keyless[@]}" dev_loss_s=$dev_loss_s \
        'story=cut:1/1+8 busy:1/1@7+10 cut:1/1@12+40 cut:1/0@12+8'
done
for event in reboot:1@13+3 death:1@13+30; do
    check "or if the host loses power (${event%:*})" \
        holds '!stale && resets >= 1' "${keyless[@]}" "story=cut:1/1+8 busy:1/1@7+10 cut:1/1@12+40 $event"
done
check "a path that was dead before the write needs none" \
    holds '!stale && resets == 0' "${site[@]}" reserve=manual 'story=cut:1/0+90 cut:1/1@25+20'

nvme=("${site[@]}" transport=nvme)
check "a peer aborts the writes of a lost controller, and no route changes" \
    holds '!stale && wait < 1 && failovers == 0' "${nvme[@]}" story=drop:1/0+20
check "without that, they wait for the quiesce time" \
    holds '!stale && fences == 0 && wait < 26' "${nvme[@]}" without=peer-abort story=drop:1/0+20
check "a drained peer aborts them too" \
    holds '!stale && wait < 1.5' "${nvme[@]}" hosts=2 'story=drain:2+30 drop:1/0@2+20'
check "hosts that all lose a controller take turns" \
    holds '!stale && wait < 2' "${nvme[@]}" seeds=10 story=drop/0+20
check "also on a LUN that is not reserved yet" \
    holds '!stale && wait < 2.8' "${nvme[@]}" reserve=manual story=drop/0+20
check "there, a slow peer's abort counts although the next peer has been asked" \
    holds '!stale && wait < 7.3' "${nvme[@]}" reserve=manual 'story=drop:1/0+8 busy:2+5 busy:3+8'
check "and one abort serves all plugins of the host" \
    holds '!stale && wait < 0.3' "${nvme[@]}" seeds=6 reserve=manual plugins=2 story=drop:2/0+5
check "also if it falls silent, and the target breaks its bound" \
    holds '!stale && excess < 2' "${nvme[@]}" quiesce_s=60 story=cut/0+20
check "a write that a peer carries is covered" \
    holds '!stale && wait < 3' "${nvme[@]}" 'story=unplug:1+30 drop:2,3/0@5+20'
for kill in plugin vm; do
    check "without a peer, a killed $kill's writes wait for the quiesce time" \
        holds '!stale && wait < 17' "${nvme[@]}" noop_s=2 "story=isolate:1+40 cut:1/0@3+30 kill-$kill:1@4"
done
check "so do those whose abort fails" \
    holds '!stale && wait < 18' "${nvme[@]}" hosts=2 preempt=fails noop_s=2 fast_io_fail_s=2 \
    'story=redirect:1+30 cut:2/1@3+40 kill-plugin:1@5'
check "a quick reboot counts as a loss" holds '!stale && wait < 2' "${nvme[@]}" story=reboot:1+5
check "a plugin's crash alone does not" \
    holds 'wait < 1 && fences == 0' "${nvme[@]}" story=kill-plugin:1
check "a host that could not save a new key orders no abort" \
    holds '!stale && fences == 0 && wait < 27' "${nvme[@]}" 'story=bad-disk:1+50 drop:1/0@2+8'
check "fence = drain waits only for the quiesce time" \
    holds '!stale && wait < 26' "${nvme[@]}" fence=drain story=drop:1/0+20
tap_end
