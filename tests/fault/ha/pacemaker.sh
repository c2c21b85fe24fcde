#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: deploy; needs: root namespaces corosync pacemakerd cibadmin
# A real Pacemaker cluster starts a dead host's VM elsewhere: not before the
# writes that the host had left in a peer have ended.
#
# Goal: fence_detour, behind the power switch, holds the VM back while an old write
# may still land, and no longer.  That it must: without it the same write undoes a
# newer one.
# Timeline: b runs the VM, redirected to c; a write is held in the target; b loses
# its power: Pacemaker fences it, the VM starts nowhere; the write lands: the VM
# starts <= 30 s, writes, and that stays.
# PACEMAKER_ROUNDS=20 (make fault: 3) does it so often.  With FAULT_ALL=1 also the
# same without the agent.

# shellcheck source=tests/lib/ghost.sh
. "$(dirname "$0")/../../lib/ghost.sh"
# shellcheck source=tests/lib/pacemaker.sh
. "$(dirname "$0")/../../lib/pacemaker.sh"
cluster_possible
lab_enter "$@"

ROUNDS=${PACEMAKER_ROUNDS:-${FAULT_ALL:+3}}
# Nothing of b's is to move while it is held.
LAB_LUN_CONFIG="io_timeout = 5s
failback_after = 30m
failback_max = 30m
switch_limit = 0"

host_boots() {
    boot_detour "$1"
}

# dies_with_a_write - b writes O through c, which is held, and loses its power.
dies_with_a_write() {
    GHOST_NO=$((GHOST_NO + 1))
    GHOST_AT=$((GHOST_NO * GHOST_STEP))
    vm_open b && redirect b c && hold_write old medium '' max=1 &&
        vm b write old 0 O && caught old && power off b && vm_close b
}

# marked HOST - a condition: the agent has been asked about it.
marked() {
    [[ $(on_node a crm_attribute --node "$1" --name detour-off --query \
        --quiet 2>/dev/null) == "$1" ]]
}

# writes_on HOST - the VM that was started there writes N; what is there in the
# end is in GHOST_GOT.
writes_on() {
    vm_open "$1" && vm "$1" write new 0 N && answered "$1" new
}

# survives - a round: the VM waits for the old write, and its own stays.
survives() {
    local begin host
    dies_with_a_write || return
    within 30000 marked b || not_so "fence_detour was not asked" || return
    nap 3000
    (($(vms) == 0)) || not_so "the VM was started too early" || return
    release old
    begin=$(now_ms)
    within 30000 vm_runs a c || not_so "the VM is not started" || return
    echo "$(($(now_ms) - begin))" >>"$LAB_DIR/waited"
    host=$(vm_host)
    writes_on "$host" && settle && content "$host" 0 || return
    [[ $GHOST_GOT == N ]] || not_so "the VM finds $GHOST_GOT"
}

# is_undone - a round without fence_detour: the old write lands on the VM's own.
is_undone() {
    local host
    dies_with_a_write && within 30000 vm_runs a c ||
        not_so "the VM does not wait: ${GHOST_WHY:-not started}" || return
    host=$(vm_host)
    writes_on "$host" && release old && settle && content "$host" 0 || return
    [[ $GHOST_GOT == O ]] || not_so "the VM finds $GHOST_GOT"
}

comes_back() {
    power on b && within 60000 online a a b c && within 30000 vm_runs b &&
        eventually peers_serve b
}

# levels DEVICES - by which all hosts are fenced.
levels() {
    configure fencing-topology "<fencing-topology>
      <fencing-level id='level' index='1' target-pattern='.*' devices='$1'/>
    </fencing-topology>"
}

# a_round NAME STORY - a check, with the reason.
a_round() {
    GHOST_WHY=
    if "$2"; then
        pass "$1"
    else
        fail "$1" "$GHOST_WHY"
        release old
    fi
}

san_that_holds
lab_up
start_hosts
for h in "${LAB_HOSTS[@]}"; do
    start_health "$h"
done
cluster_up
configure crm_config '<cluster_property_set id="options">
  <nvpair id="options-fencing" name="stonith-enabled" value="true"/>
  <nvpair id="options-off" name="stonith-action" value="off"/>
  <nvpair id="options-both" name="concurrent-fencing" value="true"/>
  <nvpair id="options-load" name="load-threshold" value="0%"/>
</cluster_property_set>'
levels power,gone
configure resources '<primitive id="power" class="stonith" type="fence_lab"/>'
configure resources '<primitive id="gone" class="stonith" type="fence_detour">
  <instance_attributes id="gone-attributes">
    <nvpair id="gone-timeout" name="pcmk_off_timeout" value="120s"/>
    <nvpair id="gone-limit" name="pcmk_action_limit" value="-1"/>
  </instance_attributes>
</primitive>'
configure resources '<primitive id="vm1" class="ocf" provider="lab" type="vm"/>'
configure constraints '<constraints>
  <rsc_location id="vm1-at-home" rsc="vm1" node="b" score="100"/>
</constraints>'
check "the VM starts at home" within 30000 vm_runs b
vms_watch
a_round "b dies with a write in c: its VM waits for that" survives
for ((round = 2; round <= ROUNDS; round++)); do
    comes_back || lab_failed "b does not come back"
    a_round "and again ($round)" survives
done
if [[ ${FAULT_ALL-} ]]; then
    comes_back || lab_failed "b does not come back"
    levels power
    a_round "without fence_detour the old write undoes a newer one" is_undone
fi
check "there were never two copies of the VM" vms_watched
diag "the VM runs so many ms after the old write: $(paste -sd ' ' "$LAB_DIR/waited")"
cluster_end
