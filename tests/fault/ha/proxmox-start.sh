#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: root namespaces
# A guest starts through the storage plugin of Proxmox VE after its node was reset.
#
# Goal: the start waits for the dead node's write that a peer holds, also after that
# node has booted again, and the guest's new write stays.  Status calls and incoming
# migrations do not wait.
# Timeline: b is redirected through c; the target holds its write; b loses power; a
# starts the guest; b boots; the write ends.

# shellcheck source=tests/lib/ghost.sh
. "$(dirname "$0")/../../lib/ghost.sh"
# shellcheck source=tests/lib/proxmox/node.sh
. "$LAB_LIB/proxmox/node.sh"
lab_enter "$@"

# shellcheck disable=SC2034 # the lab reads them
LAB_LUN_CONFIG=$'io_timeout = 60s\nfailback_after = 30m\nfailback_max = 30m\nswitch_limit = 0' \
    GHOST_AT=1048576
san_that_holds
lab_up
start_hosts

pve_install
pve_stand_ins
pve_reset
mv /dev/detour/{vmstore,"$LAB_LUN"}
echo '/dev/nbd7 vg' >/run/pvs
pve_program detourctl "exec $BUILD/detourctl --config $LAB_DIR/a/detour.conf \"\$@\""
detour-proxmox enable >/dev/null || lab_failed "the storage is not converted"
start=(pve-call task start san:vm-100-disk-0)

{ vm_open a && vm_open b && redirect b c; } || lab_failed "$GHOST_WHY"
check "a live redirected node blocks no start" in_host a timeout 30 "${start[@]}"
hold_write old medium '' max=1
vm b write old 0 O
caught old || lab_failed "$GHOST_WHY"
power_off b

: >/run/calls
lab_start start a "${start[@]}"
check "the start waits, and says why" within 30000 logged start 'peer c, .*not clear'
check "a status call does not wait" in_host a timeout 10 pvesm status
check "nor does an incoming migration" in_host a env PVE_MIGRATED_FROM=c timeout 10 "${start[@]}"
sed -i /^lvchange/d /run/calls

power_on b
start_proxy b
start_plugin b
check "b responds again" test -z "$(in_host a detourctl unreachable)"
check_fails "an allocation is still refused" 'may still be in flight; .*peer c, lun disk: not clear' \
    in_host a pvesm alloc san
check "and the start still waits" running start
is "nothing has reached LVM" "$(grep -c ^lv /run/calls)" 0

# The guest writes as soon as its start has returned, also if that is too early.
guest_writes() { vm a write new 0 N && answered a new && guest_has_written=1; }
running start || guest_writes
release old
check "the write has ended: the start returns" within 60000 gone start
wait "${LAB_PID[start]}"
is "and activates the volume" "$? $(grep -c ^lvchange /run/calls)" "0 1"
unset 'LAB_PID[start]'
{ { [[ ${guest_has_written-} ]] || guest_writes; } && settle && content a 0; } || GHOST_GOT=$GHOST_WHY
is "the guest's write stays" "$GHOST_GOT" N
lab_end
