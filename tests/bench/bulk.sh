#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# Zeroing and discarding on a host with dm-multipath: on the multipath device, on
# detour's block device, and redirected.  Prints medians of interleaved rounds.
#
# The array takes BENCH_ARRAY_MS (25) for each WRITE SAME or UNMAP, and works on
# many at once.  A job zeroes BENCH_ZERO_GIB (8) or discards BENCH_DISCARD_GIB (64).
# KERNEL_UBLK=1 takes a current kernel with ublk.

: "${BENCH_ROUNDS=5}" "${BENCH_ARRAY_MS=25}" "${BENCH_ZERO_GIB=8}" "${BENCH_DISCARD_GIB=64}"
LAB_BACKEND=kernel LAB_SOCKET=both LAB_LUN_SIZE=$((BENCH_ZERO_GIB + BENCH_DISCARD_GIB + 1))G
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$(dirname "$0")/../array/san.sh"
LAB_HOSTS=(a b)
device=/dev/detour/$LAB_LUN
declare -A gib=([idle]=0 [zero]=$BENCH_ZERO_GIB [discard]=$BENCH_DISCARD_GIB)

# measure NAME DEVICE ROUTE
measure() {
    local kind changes
    eventually route_is a "$3" || lab_failed "a is not $3"
    changes=$(field plugin-a-vm .route.changes)
    for kind in "${kinds[@]}"; do
        in_host a /usr/bin/python3 "$LAB_TOP/tests/bench/bulk_jobs.py" "$2" "$kind" "${gib[$kind]}" \
            >>"$LAB_DIR/$kind.$1" || lab_failed "$kind fails on $1"
    done
    [[ $1 == multipath || $(field plugin-a-vm .route.changes) == "$changes" ]] ||
        lab_failed "the route has changed on $1"
}

# median FILE COLUMN
median() {
    cut -d ' ' -f "$2" "$LAB_DIR/$1" | sort -n | sed -n "$(((BENCH_ROUNDS + 1) / 2))p"
}

lab_up
start_hosts
lab_start device-a a "$BUILD/detour-device" --config "$LAB_DIR/a/detour.conf" --socket "$(socket a)" \
    ${KERNEL_UBLK:+--driver ublk} "$LAB_LUN"
eventually in_host a test -b "$device" || lab_failed "$device does not appear"
disk=$(basename "$(in_host a readlink -f "$device")")
kinds=(idle discard zero)
if (($(in_host a cat "/sys/block/$disk/queue/write_zeroes_max_bytes") == 0)); then
    echo "# $disk has no zero requests on this kernel: zeroing is left out"
    kinds=(idle discard)
fi
for op in same unmap; do
    array rule "op=$op" do=no status=good hold=before "for=$BENCH_ARRAY_MS" optional=yes >/dev/null
done
array rule op=flush do=no status=good >/dev/null # the machine's disk is not measured
for ((round = 0; round < BENCH_ROUNDS; round++)); do
    measure multipath "$KERNEL_DEVICE" local
    measure local "$device" local
    ctl a redirect "$LAB_LUN" >/dev/null
    measure redirected "$device" "redirected b"
    ctl a return "$LAB_LUN" >/dev/null
done
for kind in "${kinds[@]}"; do
    for name in multipath local redirected; do
        ms=$(median "$kind.$name" 1)
        printf '# %s, %s %d GiB, %s: %d ms, %d %% of multipath; another VM waits up to %d ms\n' \
            "$disk" "$kind" "${gib[$kind]}" "$name" "$ms" $((100 * ms / $(median "$kind.multipath" 1))) \
            "$(median "$kind.$name" 2)"
    done
done
lab_end
