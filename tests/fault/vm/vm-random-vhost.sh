#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: namespaces qemu-system-x86_64
# A verifying Linux guest on vhost-user-blk is migrated, paused, saved and
# restored while its plugin fails.  SEED=N repeats a run, and ROUNDS=N sets its
# length.
#
# Goal: the guest sees only pauses, and no old write comes back.
# Each round: a write hangs in the array; QEMU begins an operation, which has to
# wait for that write; a fault comes just before or during that wait.  The array
# lets the write go only after the guest has continued.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
# shellcheck source=tests/lib/vm.sh
. "$LAB_LIB/vm.sh"
[[ -n ${LAB_DIR-} ]] || vm_needed
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$LAB_TOP/tests/array/san.sh"

# shellcheck disable=SC2034 # the lab reads them
LAB_HOSTS=(a b) LAB_VHOST=1 VM_HUNG=120
LAB_LUN_CONFIG+=$'\nprobe_timeout = 5s\nio_timeout = 60s' # a held write causes no failover
: "${SEED:=$RANDOM}" "${ROUNDS:=12}"
diag "SEED=$SEED, $("$GUEST_QEMU" --version | head -n 1)"

# begin COMMAND [ARGUMENTS] - as qmp, but a QEMU that waits for its disk does not answer.
begin() {
    printf '{"execute": "%s", "arguments": %s}\n' "$1" "${2-{\}}" >&"${VM_PIPE[1-$here-qmp.in]}"
}

restart() {
    "${1}_plugin" "$2"
    start_plugin "$2"
}

keeper_is() { [[ $(field "plugin-$here-vm" .vhost.keeper) == "$1" ]]; }

fault_begin() {
    case $fault in
    kill | stop) "${fault}_plugin" "$here" ;;
    keeper)
        lab_kill "keeper-$here-vm" KILL
        eventually keeper_is false
        start_keeper "$here"
        eventually keeper_is true
        kill_plugin "$here"
        ;;
    failover) black_hole "$here" ;;
    esac
}

fault_end() {
    if [[ $fault == failover ]]; then
        expect_route "$here" "redirected $there"
    else
        start_plugin "$here"
    fi
}

# receive URI - a QEMU on the other host takes the VM, after a plugin restart there.
receive() {
    vm_launch 1 "$there" -incoming defer
    qmp 1 "$there" migrate-set-capabilities "$VM_CAPABILITIES" >/dev/null
    [[ $fault == failover ]] || restart kill "$there"
    qmp 1 "$there" migrate-incoming "{\"uri\": \"$1\"}" >/dev/null
}

operation_begin() {
    case $operation in
    pause) begin stop ;;
    migrate) begin migrate "{\"uri\": \"unix:$LAB_RUN/migration\"}" ;;
    save) begin migrate "{\"uri\": \"exec:cat >$LAB_DIR/saved\"}" ;;
    esac
}

operation_end() {
    if [[ $operation == pause ]]; then
        qmp 1 "$here" query-status >/dev/null && restart stop "$here" &&
            qmp 1 "$here" cont >/dev/null
        return
    fi
    eventually vm_migration_is 1 completed || return
    vm_leave 1 "$here"
    [[ $operation != save ]] || receive "exec:cat $LAB_DIR/saved"
    VM_HOST[1]=$there
    eventually vm_runs_on 1 "$there"
}

lab_up
start_hosts
vm_format 1 a
vm_start 1 a

operations=(migrate migrate save pause) faults=(kill stop keeper failover)
for ((round = 1; round <= ROUNDS && TAP_FAILED == 0; round++)); do
    RANDOM=$((SEED * 1000 + round))
    operation=${operations[RANDOM % 4]} fault=${faults[RANDOM % 4]}
    steps=(operation_begin fault_begin) gap=$((RANDOM % 2000))
    ((RANDOM % 2)) || steps=(fault_begin operation_begin)
    here=${VM_HOST[1]} there=a
    [[ $here == b ]] || there=b
    diag "round $round on $here: $operation, $fault; ${steps[0]} comes $gap ms earlier"

    qmp 1 "$here" migrate-set-capabilities "$VM_CAPABILITIES" >/dev/null
    [[ $operation != migrate ]] || receive "unix:$LAB_RUN/migration"
    array rule "name=w$round" "initiator=*:$here*" op=write count=1 hold=before >/dev/null
    check "a write hangs" eventually array_holds "w$round" 1
    for step in "${steps[@]}"; do
        $step
        nap "$gap"
    done
    fault_end
    operation_end || fail "the operation completes" "$(tail -n 3 "$LAB_DIR"/log/qemu-*)"
    vm_expect_io 1 60000
    array release "w$round" >/dev/null
    [[ $fault != failover ]] || heal_paths "$here"
    for host in a b; do
        expect_route $host local
        check "its peer stands by" eventually peers_serve $host
    done
    is "no queue is broken" "$(field "plugin-${VM_HOST[1]}-vm" .vhost.broken_queues)" 0
done

vm_end 1 a b
lab_end
