#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# The longest pause of a VM on dm-multipath during each event, beside a host with plain
# multipath that meets the same event at the same time.  That host has the default timers
# and no_path_retry queue.  Faults last BENCH_FAULT_S (18) seconds.

: "${BENCH_ROUNDS=3}" "${BENCH_FAULT_S=18}"
LAB_BACKEND=kernel LAB_CONTROL=plain LAB_SOCKET=loop LAB_FAST_IO_FAIL=5 ARRAY_VOLUMES=2
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$LAB_TOP/tests/array/san.sh"
LAB_HOSTS=(a b)
LAB_LUN_CONFIG=$'failback_after = 1s\nfailback_max = 1s\nfailback_jitter = 0ms\nswitch_limit = 0'
EVENTS=(nothing redirect_and_return one_path_silent all_paths_silent all_paths_reset array_frozen)

# on_paths FUNCTION PATH...
on_paths() {
    local path
    for path in "${@:2}"; do
        "$1" a "$path"
        "$1" plain "$path"
    done
}

# fault FUNCTION PATH...
fault() {
    on_paths "$@"
    sleep "$BENCH_FAULT_S"
    on_paths heal_path "${@:2}"
}

nothing() { sleep 2; }
one_path_silent() { fault cut_path 1; }
all_paths_silent() { fault cut_path 1 2; }
all_paths_reset() { fault reset_path 1 2; }

redirect_and_return() {
    { ctl a redirect "$LAB_LUN" && sleep 1 && ctl a return "$LAB_LUN"; } >/dev/null ||
        lab_failed "the route does not change"
}

array_frozen() {
    lab_signal array STOP
    sleep 8
    lab_signal array CONT
}

is_well() {
    route_is a local && paths_are a "good good" && peer_serves a b &&
        in_host plain "$LAB_TOP/tests/harm/disks" active 2
}

# measure EVENT ROUND - the window includes the recovery and the failback.
measure() {
    local host
    for host in a plain; do load_mark $host "$1-$2"; done
    "$1"
    sleep 2
    within 120000 is_well || lab_failed "the hosts do not recover from $1"
    sleep 2
    for host in a plain; do
        load_mark $host between
        load_value $host "$1-$2" stall_ms >>"$LAB_DIR/$1.$host"
    done
}

summary() {
    jq -rs 'sort | "\(.[length / 2 | floor]) ms (\(first) to \(last))"' "$LAB_DIR/$1"
}

lab_up
resets_up || lab_failed "nft does not work"
start_hosts
mkdir -p "$LAB_RUN/plain"
kernel_forward plain "$(socket plain)"
lab_start server-plain plain qemu-nbd -f raw -t --cache=none --aio=native -k "$(socket plain)" \
    "$KERNEL_DEVICE"
eventually nbdinfo --size "$(uri plain)" || lab_failed "the host with plain multipath does not serve"
for host in a plain; do load_start $host --offset 0 --depth 4 --rate 50; done
for ((round = 0; round < BENCH_ROUNDS; round++)); do
    for event in "${EVENTS[@]}"; do measure "$event" $round; done
done
for host in a plain; do
    load_stop $host # waits for a child, so not in a subshell
    is "no error and no mismatch on $host" $? 0
done
for event in "${EVENTS[@]}"; do
    diag "${event//_/ }: multipath $(summary "$event.plain"), detour $(summary "$event.a")"
done
lab_end
