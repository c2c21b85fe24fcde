#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults
# A host takes no ordinary key before its old writes are over, and resumes cheaply.

# shellcheck source=tests/lib/sim.sh
. "$(dirname "$0")/../../lib/sim.sh"

site=("${HASTY[@]}" bulk=no abort_ms=15000)
reboot=(hosts=2 'story=redirect:1+20 cut:2/1@1+30 cut:2/0@1+7 reboot:1@1.3+9 isolate:2@8+10')

# keeps_data SITUATION SETTING...
keeps_data() {
    check "no stale write if $1" holds '!stale' seeds=2 "${site[@]}" "${@:2}"
}

check "without the order of keys, a rebooted client overlooks its peer's abort" \
    finds data "${site[@]}" without=key-order "${reboot[@]}"
keeps_data "a plugin restarts during its peer's abort" \
    'story=unplug:1+12 cut/1@3+30 cut/0@3+8 stop-plugin:1@7'
keeps_data "a rebooted client cannot ask that peer" "${reboot[@]}"
keeps_data "a client returns late in a very slow abort" abort_ms=120000 \
    'story=redirect:1+60 cut:2/1@1+70 reboot:1@1.3+45'
keeps_data "a peer boots with a dead cable while it is being fenced" \
    'story=redirect:1+20 cut:2/1@2+35 reboot:2@2.3+3'
keeps_data "a host boots with a dead cable after a loss of keys" abort_ms=0 \
    'story=cut:1/1+30 reboot:1@0.3+8 forget@2'
keeps_data "a host reboots during its own abort" hosts=2 \
    'story=cut:2/1+30 reboot:2@0.3+2 reboot:2@3+2 isolate:2+20'
keeps_data "a plugin is down during a very slow abort" abort_ms=120000 \
    'story=cut:1/1+70 kill-plugin:1@1.5+35'
keeps_data "the fencing host reboots before gone runs" hosts=2 abort_ms=40000 \
    'story=cut:2+40 reboot:1@1.5+2 death:2@2+40'
keeps_data "a client dies while it fences its silent peer" abort_ms=120000 \
    'story=redirect:3+2 drain:2+6 cut:1@1.3+30 reboot:1@1.5+30 death:3@5.5+25'
keeps_data "the array loses its keys during the fence of a lost path" hosts=2 abort_ms=0 pr_ms=300 \
    'story=unplug:1+7 cut/1@2+35 forget@4.2 unplug:1@11.8+5 forget@12.5'
keeps_data "a dead path has missed a new key" 'story=unplug:1/0+18 cut:1/1@17+30 kill-proxy:2@18.5'
keeps_data "a VM migrates during a slow abort" 'story=cut:1+20 migrate:1@0.05'
keeps_data "a fence meets a registration" paths=4 pr_ms=500 pr_order=serial think_ms=500 \
    'story=redirect:1+20 hang:2@1+1 reboot:2@1.2+0.2'

site=(think_ms=500 seeds=2)
check "a bystander's restart during a slow abort costs no reset" \
    holds 'resets == 0' "${site[@]}" aborts=silent pr_order=exclusive abort_ms=15000 \
    'story=cut:2+20 kill-plugin:3@0.6'
check "nor does a failover after the array has lost its keys" \
    holds 'resets == 0 && excess < 5' "${site[@]}" aborts=silent aptpl=forgets \
    'story=restart+15 unplug:1@35+10'
check "nor do paths that log in one after the other" \
    holds 'resets == 0' "${site[@]}" hosts=8 polling_s=1 aptpl=forgets story=restart+20
check "after a shared outage, a host resumes without its local disk" \
    holds 'excess < 5' "${site[@]}" 'story=bad-disk:1+90 drop@2+8'
check "on NVMe it waits for the quiesce time, and keeps the key that it could not replace" \
    holds '!stale && wait < 27' "${site[@]}" transport=nvme 'story=bad-disk:1+90 drop@2+8'
check "and 16 hosts do not queue for new keys" \
    holds 'excess < 5' "${site[@]}" seeds=1 hosts=16 pr_ms=300 pr_order=serial story=restart+20
check "a path that multipath has given up delays no new key" \
    holds 'excess < 5 && new_keys >= 3' "${site[@]}" seeds=1 \
    'story=drop/0+15 lose/0@10+60 drop/1@30+8 forget@32'
check "a plugin without VMs replaces a key that it loses during an old-key fence" \
    holds 'new_keys >= 3' "${site[@]}" seeds=8 "${HASTY[@]}" hosts=2 think_ms=300 bulk=no \
    abort_ms=15000 'story=cut:1/1+30 migrate:1@10 forget@12'

tap_end
