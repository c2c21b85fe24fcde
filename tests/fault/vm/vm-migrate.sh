#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: namespaces idle qemu-system-x86_64
# A running virtual machine moves from host to host and back, in every state of
# their routes, and while these change.
#
# Goal: the guest sees a pause and nothing else.  Its downtime, from its last
# instruction here to its first one there, is at most 1.5 times that of a second
# VM, on plain qemu-nbds of the same SAN and without any fault: medians, of moves
# that take turns, give or take 3 ms, since those of one server differ from run to
# run.
# Timeline: there and back, VM_ROUNDS times, with both hosts local, with a
# redirected, with b redirected.  Then VM_FAULTS times, in the middle of a
# migration of 3 s: the host that it leaves loses the SAN, the host that it goes to
# does, the proxy that serves the host that it leaves is killed; and back again.
# Last the same right before it is told to go, when a silent loss cannot be known
# yet: <= 1.5 s more.  The table at the end is in ms; stall is the longest wait of a
# request, by the guest's clock, which rests during the downtime.
#
# Without FAULT_ALL=1 (make fault): one round on healthy routes, and one fault at
# the last moment, and the plain ones are left out.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
# shellcheck source=tests/lib/vm.sh
. "$LAB_LIB/vm.sh"
[[ -n ${LAB_DIR-} ]] || vm_needed
lab_enter "$@"

VM_ROUNDS=${VM_ROUNDS:-${FAULT_ALL:+5}}
VM_ROUNDS=${VM_ROUNDS:-1}
VM_FAULTS=${VM_FAULTS:-3} # times each fault in the middle; only with FAULT_ALL

NOISE_US=3000

# ---- the plain one ---------------------------------------------------------------

# plain_start HOST - a qemu-nbd for VMs there, on a LUN of its own of the same
# SAN.  It has the paths of host c, which no fault of this script takes away.
plain_start() {
    local iscsi
    iscsi=driver=iscsi,transport=tcp,portal=$(address san san1):3260
    VM_SOCKET[2-$1]=$LAB_RUN/$1/plain.nbd
    lab_start "plain-$1" c qemu-nbd -t -k "${VM_SOCKET[2-$1]}" -e 4 \
        --cache=none --image-opts "$iscsi,target=$LAB_IQN,lun=2"
    eventually test -S "${VM_SOCKET[2-$1]}" ||
        lab_failed "qemu-nbd does not start"
}

# ---- moves and what they took ------------------------------------------------------

table=()          # "CASE VM DOWNTIME STALL TOTAL"
move_number=0

# move CASE VM TO [COMMAND...] - with a line for the table.
move() {
    local case=$1 vm=$2 window=move-$((++move_number))
    shift
    vm_mark "$vm" "$window"
    vm_migrate "$@" || return 1
    vm_goes_on "$vm"
    vm_mark "$vm" "after-$window"
    table+=("$case $vm $VM_DOWNTIME $(vm_stall "$vm" "$window") $VM_MIGRATION")
}

# A condition to wait for, not a check: there are many moves.
vm_goes_on() {
    eventually vm_ops_above "$1" "$(($(vm_ops "$1") + 20))" ||
        vm_expect_io "$1" 10000
}

# turns CASE - VM 1 and the plain one, to b and back, while the other one rests.
turns() {
    local round to vm
    for ((round = 0; round < VM_ROUNDS; round++)); do
        for to in b a; do
            for vm in "${!VM_HOST[@]}"; do
                others stop "$vm"
                move "$1" "$vm" "$to"
                others cont "$vm"
            done
        done
    done
}

others() {
    local vm
    for vm in "${!VM_HOST[@]}"; do
        [[ $vm == "$2" ]] || qmp "$vm" "${VM_HOST[$vm]}" "$1" >/dev/null
    done
}

# median CASE VM COLUMN
median() {
    printf '%s\n' "${table[@]}" | awk -v c="$1" -v v="$2" -v n="$3" \
        '$1 == c && $2 == v { print $n }' | sort -n |
        awk '{ a[NR] = $1 } END { print a[int((NR + 1) / 2)] }'
}

cases() {
    printf '%s\n' "${table[@]}" | awk '!seen[$1]++ { print $1 }'
}

print_table() {
    local case vm
    diag "$(printf '%-30s %-9s %5s %9s %6s %6s' case server moves downtime \
        stall total)"
    for case in $(cases); do
        for vm in 1 2; do
            [[ -n $(median "$case" "$vm" 3) ]] || continue
            diag "$(printf '%-30s %-9s %5s %9s %6s %6s' "$case" \
                "$([[ $vm == 1 ]] && echo detour || echo qemu-nbd)" \
                "$(printf '%s\n' "${table[@]}" | grep -c "^$case $vm ")" \
                "$(median "$case" "$vm" 3 | awk '{ printf "%.1f", $1 / 1000 }')" \
                "$(median "$case" "$vm" 4)" "$(median "$case" "$vm" 5)")"
        done
    done
}

# judge - a check for each case that both VMs have moved in.
judge() {
    local case
    for case in $(cases); do
        [[ -n $(median "$case" 2 3) ]] || continue
        at_most "$case: downtime, against that of qemu-nbd" \
            "$(median "$case" 1 3)" \
            "$(($(median "$case" 2 3) * 3 / 2 + NOISE_US))" us
    done
}

# ---- the run -------------------------------------------------------------------------

# midway CASE TO COMMAND... - a move of VM 1 with the fault in the middle; the
# plain one follows it without.
midway() {
    VM_COPY_MS=3000
    move "$1" 1 "${@:2}"
    move "$1" 2 "$2"
    VM_COPY_MS=0
}

# late CASE TO COMMAND... - a move of VM 1 with the fault at the last moment; both
# waits are bounded by what the change of a route takes.
late() {
    local window
    move "late-$1" 1 "${@:2}" || return
    window=move-$move_number
    vm_expect_stall 1 "$window" 2000
    at_most "downtime during $window, late-$1" "$((VM_DOWNTIME / 1000))" \
        "$((2000 * ${LAB_SLACK:-4}))"
}

all_home() {
    heal_paths a
    heal_paths b
    expect_route a local
    expect_route b local
}

# disturbed midway|late - moves amid faults, beginning and (FAULT_ALL) ending on a.
disturbed() {
    "$1" source-loses-san b black_hole a
    all_home
    [[ ${FAULT_ALL-} ]] || return 0
    "$1" target-loses-san a black_hole a
    all_home
    ctl a redirect "$LAB_LUN" c >/dev/null
    expect_route a "redirected c"
    "$1" peer-killed b kill_proxy c
    start_proxy c
    ctl a return "$LAB_LUN" >/dev/null
    all_home
    "$1" back-again a :
}

lab_up
start_hosts
vm_format 1 a
vm_start 1 a
if [[ ${FAULT_ALL-} ]]; then
    san_lun 2 || lab_failed "no second LUN"
    plain_start a
    plain_start b
    vm_format 2 a
    vm_start 2 a
fi

turns both-local
if [[ ${FAULT_ALL-} ]]; then
    black_hole a
    expect_route a "redirected *"
    turns a-redirected
    all_home
    black_hole b
    expect_route b "redirected *"
    turns b-redirected
    all_home
fi
if [[ ${FAULT_ALL-} ]]; then
    for ((round = 0; round < VM_FAULTS; round++)); do
        disturbed midway
    done
    judge
    vm_end 2 a
fi
disturbed late
print_table
vm_end 1 a b
lab_end
