#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: quick; needs: root namespaces
# When detour-last-resort resets its node, and when not.  Proxmox VE and detourctl are stand-ins, and the
# test moves the clock.  tests/fault/ha/proxmox-last-resort.sh has the real detour, and the data.
# shellcheck disable=SC2016 # for Perl and the stand-ins
set -u

# shellcheck source=tests/lib/tap.sh
. "$(dirname "$0")/../lib/tap.sh"
# shellcheck source=tests/lib/proxmox/node.sh
. "$(dirname "$0")/../lib/proxmox/node.sh"
# shellcheck source=tests/lib/proxmox/ha.sh
. "$(dirname "$0")/../lib/proxmox/ha.sh"
pve_enter "$@"
pve_install
pve_stand_ins
pve_reset
detour-proxmox enable >/dev/null
pve_program detourctl 'cat "/run/status-$NODE"'
ha_watchdog

# plugin NODE PHASE [STALL_MS]
plugin() {
    printf '{"processes": [{"answer": {"lun": "vmstore", "route": {"phase": "%s"}, "queue": {"stall_ms": %d},
        "lun_status": {"verdict": {"state": "good"}}}}]}' "$2" "${3-0}" >"/run/status-$1"
}

# outage [NODE...] - of n1 alone.
outage() {
    (($#)) || set -- n1 n2 n3
    rm -rf /run/state-* /run/cluster-log
    ha_cluster "$@"
    plugin n1 queueing 9000 && plugin n2 local && plugin n3 redirected
}

# stays NAME REASON - ten steps reset nothing, and the cluster log has that reason.
stays() { is "$1" "$(ha_steps 10 n1 n2 n3) $(grep -sc "not reset: .*$2" /run/cluster-log)" "0 ${3-1}"; }

outage
is "a node without a route waits for the delay" "$(ha_steps 4 n1 n2 n3)" 0
is "and is then reset, once" "$(ha_steps 9 n1 n2 n3)" 1
is "the cluster log says only that" "$(grep -oE '(is|not) reset' /run/cluster-log)" "is reset"
stays "but not again after its boot" 'reset before'
plugin n1 local && ha_steps 2 n1 >/dev/null && plugin n1 queueing && rm /run/cluster-log
stays "nor after a moment with a route" 'reset before'
plugin n1 local && ha_steps 5 n1 >/dev/null && plugin n1 queueing
is "until the route has returned" "$(ha_steps 7 n1 n2 n3)" 1

outage && plugin n2 queueing && plugin n3 queueing
stays "nothing is reset in an outage of the array" 'n2 has trouble'
is "nor when the others recover first" "$(MEANWHILE='[ $STEP != 7 ] || sed -i s/queueing/local/ /run/status-n[23]' ha_steps 10 n1 n2 n3)" 0
outage && plugin n3 local 6000
stays "nor while the array stalls another node" 'n3 has trouble'
outage n1 n2
stays "nor with two nodes" 'fewer than three'
outage && sed -i 's/n3 1/n3 0/' /run/members
stays "nor while another node is down" 'n3 is down'
outage
is "nor when another node's announcements stop" "$(ha_steps 10 n1 n2) $(grep -c 'n3 does not run' /run/cluster-log)" "0 1"
outage && ha_votes 4 3 2
stays "nor if this node has the deciding votes" 'lose their quorum'
outage && echo '{"state": "wait_for_agent_lock", "mode": "active"}' >/etc/pve/nodes/n1/lrm_status
stays "nor without HA's watchdog" 'does not watch'
outage && sed -i 's/^{/{"disarm": {"mode": "freeze"}, /' /etc/pve/ha/manager_status
stays "nor while HA is disarmed" disarmed
outage && sed -i 's/"n\([23]\)": "online"/"n\1": "maintenance"/g' /etc/pve/ha/manager_status
stays "nor without a target" 'no other node can take'
outage && echo '0 0' >/sys/class/block/dm-1/inflight
stays "nor while no guest waits" '' ''
outage && sed -i s/vm:100/vm:101/ /etc/pve/ha/manager_status
stays "or only one without HA" '' ''
outage && plugin n1 redirected 9000
stays "nor a node that is only slow" '' ''
check_fails "the delay is in minutes" 'number of minutes' detour-proxmox last-resort 0
tap_end
