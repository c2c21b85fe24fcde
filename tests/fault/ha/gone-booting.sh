#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: namespaces
# Host b crashes while the array holds its write.  Its VM is to start on a when b's
# network is up again, but its proxy is not.  Aborts are not known to be cheap.
#
# Goal: the start has b fenced, whatever else already runs there.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$LAB_TOP/tests/array/san.sh"
LAB_HOSTS=(a b)

# crash BLOCK
crash() {
    array rule "name=old$1" 'initiator=*:b' op=write "lba=$(($1 * 8))" count=1 hold=before >/dev/null
    VM_HOST=b vm "$(writes 1 "$1")" >/dev/null 2>&1 &
    eventually array_holds "old$1" 1 || lab_failed "the array holds no write"
    power_off b 2>/dev/null
    power_on b
    in_host a ip neigh flush all # the lab gives b new MAC addresses
}

# restart_vm BLOCK SITUATION
restart_vm() {
    check "$2: the VM starts" ask_gone a --any --wait 60s
    vm "$(writes 2 "$1")" >/dev/null
    array release >/dev/null
    is "the newer data stays" "$(on_lun "$1")" 2
    start_proxy b
    start_plugin b
    { eventually route_is b local && eventually peers_serve b; } || lab_failed "b does not return"
}

lab_up
start_hosts
crash 7
restart_vm 7 "nothing runs on b"

crash 8
lab_start health-b b "$BUILD/detour-health" --config "$LAB_DIR/b/detour.conf"
is_reachable() { [[ ! $(in_host a "$BUILD/detourctl" --config "$LAB_DIR/a/detour.conf" unreachable) ]]; }
eventually is_reachable || lab_failed "detour-health does not listen"
restart_vm 8 "only detour-health runs on b"
lab_end
