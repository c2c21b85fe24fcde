#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: root namespaces
# detour-last-resort with real plugins.  HA, Corosync and the watchdog are stand-ins.
#
# Goal: an outage of the array resets nothing.  A node without paths and peers is reset, and its guest
# has the right data on another node, although the array still held a write of the old node.
# Timeline: all hosts lose their paths, and get them back.  The array holds a write of a, which loses all
# cables.  It is reset.  b starts the guest, which writes that block.  The held write ends.

# shellcheck source=tests/lib/ghost.sh
. "$(dirname "$0")/../../lib/ghost.sh"
# shellcheck source=tests/lib/proxmox/node.sh
. "$LAB_LIB/proxmox/node.sh"
# shellcheck source=tests/lib/proxmox/ha.sh
. "$LAB_LIB/proxmox/ha.sh"
lab_enter "$@"

# shellcheck disable=SC2034 # the lab reads it
GHOST_AT=1048576
san_that_holds
lab_up
start_hosts

pve_install
pve_stand_ins
pve_reset
mv /dev/detour/{vmstore,"$LAB_LUN"}
echo '/dev/nbd7 vg' >/run/pvs
# The lab's plugins have another name than main.
pve_program detourctl "exec $BUILD/detourctl --config $LAB_DIR/\$NODE/detour.conf \"\${@/#main/vm}\""
detour-proxmox enable >/dev/null || lab_failed "the storage is not converted"
ha_watchdog
ha_cluster a b c
{ vm_open a && vm_open b; } || lab_failed "$GHOST_WHY"

for h in a b c; do black_hole $h; done
for h in a b c; do expect_route $h queueing; done
is "an outage of the array resets no node" "$(ha_steps 8 a b c)" 0
for h in a b c; do heal_paths $h; done
for h in a b c; do expect_route $h local; done

vm a write acknowledged 4096 A
answered a acknowledged || lab_failed "$GHOST_WHY"
cut_network a 1 && cut_network a 2
hold_write old medium a max=1
vm a write old 0 O
caught old || lab_failed "$GHOST_WHY"
black_hole a
expect_route a queueing
ha_cluster a b c
is "a node without paths and peers is reset" "$(ha_steps 8 a b c)" 1

# HA recovers the guest two minutes later.
power_off a
echo '{"cluster": {"quorate": 1}, "nodelist": {"a": {"online": 0}}}' >/etc/pve/.members
echo "{\"state\": \"active\", \"mode\": \"active\", \"timestamp\": $((EPOCHSECONDS - 120))}" >/etc/pve/nodes/a/lrm_status
lab_start start b env NODE=b pve-call task start san:vm-100-disk-0

# The guest writes as soon as its start has returned, also if that is too early.
guest_writes() { vm b write new 0 N && answered b new && guest_has_written=1; }
! within 5000 gone start || guest_writes
release old
check "the guest starts on another node" within 120000 gone start
wait "${LAB_PID[start]}"
is "with its volume" "$? $(grep -c ^lvchange /run/calls)" "0 1"
unset 'LAB_PID[start]'
{ { [[ ${guest_has_written-} ]] || guest_writes; } && settle && content b 0 4096; } || GHOST_GOT=$GHOST_WHY
is "it has its acknowledged write, and its new one stays" "$GHOST_GOT" NA
lab_end
