#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: namespaces idle
# Each host is rebooted by the manual's checklist, while a has no paths.
#
# Goal: no VM sees an error or a pause above 5 s.  A VM is a verifying load; it moves
# by stopping on one host and continuing on another.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
lab_up

is "the checklist has the commands that are used here" \
    "$(sed -n '/^## Reboot or patch a host/,/^## /p' "$LAB_TOP/docs/operations.md" |
        grep -o 'detourctl [a-z]*' | xargs)" \
    "detourctl cluster detourctl drain detourctl status"

on() { in_host "$1" "$BUILD/detourctl" --config "$LAB_DIR/$1/detour.conf" "${@:2}"; }
start_health() {
    lab_start "health-$1" "$1" "$BUILD/detour-health" --config "$LAB_DIR/$1/detour.conf"
}

# A VM has the name of its first host.  A load connects to uri VM.
declare -A AT=([a]=a [b]=b [c]=c)
uri() { echo "nbd+unix:///?socket=$(socket "${AT[$1]}")"; }

stop_vm() {
    if load_stop "$1"; then
        pass "VM $1 had no error on ${AT[$1]} ($(load_value "$1" total ops) requests)"
    else
        fail "VM $1 had no error on ${AT[$1]}" "$(cat "$LAB_DIR/log/load-$1")"
    fi
    at_most "its longest pause" "$(load_stall "$1" total)" 5000
}
move() {
    stop_vm "$1"
    AT[$1]=$2
    load_start "$1" --rate 100
}

# is_back HOST - the checklist's last step.  Only b and c can be ready peers.
is_back() {
    local ready=1
    [[ $1 != a ]] || ready=2
    on "$1" status --brief | grep -E "^disk +(local|redirected via .) .* $ready/2 "
}

# shows_carrier HOST - the checklist's first step.
shows_carrier() {
    on "$1" cluster | tee -a "$LAB_DIR/log/cluster" |
        grep -x "host $(field plugin-a-vm .route.peer) carries the I/O of a"
}

# reboot HOST OTHER - its VM runs on OTHER meanwhile.
reboot() {
    local vm host
    check "cluster on $1 shows who carries a" eventually shows_carrier "$1"
    move "$1" "$2"
    check "$1 is drained" on "$1" drain
    stop_plugin "$1"
    stop_proxy "$1"
    vm=${LAB_PID[load-$1]}
    unset "LAB_PID[load-$1]" # it has left the host
    power_off "$1"
    LAB_PID[load-$1]=$vm
    power_on "$1"
    [[ $1 != a ]] || black_hole a
    start_proxy "$1"
    start_plugin "$1"
    start_health "$1"
    for host in a b c; do
        check "$host has its route and its peers again" within 30000 is_back $host
    done
    nap 1000 # drain asks detour-health, which learns of it within 500 ms
    move "$1" "$1"
}

start_hosts
for h in a b c; do
    start_health $h
    load_start $h --rate 100
done
black_hole a
expect_route a "redirected *"
carrier=$(field plugin-a-vm .route.peer)
[[ $carrier == b ]] && other=c || other=b

reboot "$carrier" "$other"
is "a has moved to the other peer" "$(route_of a)" "redirected $other"
reboot "$other" a
reboot a b
for h in a b c; do
    stop_vm $h
    check "what VM $h wrote is on the LUN" load_check $h b
done
lab_end
