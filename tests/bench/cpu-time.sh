# SPDX-License-Identifier: BSD-3-Clause
# Fixed amounts of work, and the servers' CPU time for them.  The machine need not be idle.
# shellcheck shell=bash
# shellcheck disable=SC2034,SC2153,SC2154 # names shared with the others

# Requests are OPERATION:KIB:DEPTH:COUNT.  The other jobs are in cpu_time_job.
STACK_JOBS=(
    read:4:1:300 {read,write}:4:32:2000 {read,write}:128:8:400 {read,write}:1024:8:64
)
FEATURE_JOBS=(
    extent:1024:1:300 extent:64:16:500 map convert-out convert-in nbdcopy-out nbdcopy-in
    unaligned connect {flush,commit}:4:1:300 {zero,trim}:{4:1:300,64:16:500,16384:1:2} {read,write}:32768:1:2
)
[[ ! ${BENCH_JOBS-} ]] || read -ra STACK_JOBS <<<"$BENCH_JOBS"
[[ ! ${BENCH_JOBS-} ]] || read -ra FEATURE_JOBS <<<"$BENCH_JOBS"

# lun_small - a file of 64 MiB in memory, where the proxy's FUA costs nothing.
lun_small() {
    DISK=$LAB_RUN/small
    dd if=/dev/urandom of="$LAB_RUN/full" bs=1M count=64 status=none
    python3 - "$LAB_RUN/sparse" <<'END'
import os, sys
with open(sys.argv[1], "wb") as f:
    for at in range(0, 64 << 20, 128 << 10):
        os.pwrite(f.fileno(), os.urandom(64 << 10), at)
    f.truncate(64 << 20)
END
    dd if="$LAB_RUN/full" of="$DISK" bs=1M oflag=direct status=none ||
        lab_failed "there is no tmpfs with direct I/O"
}

# lun_restore full|sparse - the second has 1,024 extents of 64 KiB, data and holes in turn.
lun_restore() {
    fallocate --punch-hole --length 64M "$DISK" &&
        dd if="$LAB_RUN/$1" of="$DISK" bs=64K conv=notrunc,sparse oflag=direct status=none
}

# cpu_time_job JOB SERVER - prints the JSON of nbd-cost.
cpu_time_job() {
    local uri=${URI[$2]} pids cost operation kib depth count
    read -ra pids <<<"${PIDS[$2]}"
    cost=("$BUILD/tests/bench/nbd-cost" "${pids[@]}")
    case $1 in
    map) "${cost[@]}" --run nbdinfo --map --totals "$uri" ;;
    convert-out) "${cost[@]}" --run qemu-img convert -f raw -O raw "$uri" "$LAB_RUN/copy" ;;
    convert-in) "${cost[@]}" --run qemu-img convert -n -f raw -O raw "$LAB_RUN/sparse" "$uri" ;;
    nbdcopy-out) "${cost[@]}" --run nbdcopy "$uri" null: ;;
    nbdcopy-in) "${cost[@]}" --run nbdcopy "$LAB_RUN/sparse" "$uri" ;;
    unaligned) "${cost[@]}" --run qemu-img bench -f raw -w -c 500 -d 1 -o 100 -s 1000 -S 100000 "$uri" ;;
    connect) "${cost[@]}" --run nbdinfo --size "$uri" ;;
    *)
        IFS=: read -r operation kib depth count <<<"$1"
        "${cost[@]}" -- "$uri" "$operation" $((kib * 1024)) "$depth" "$count"
        ;;
    esac
}

# measure_cpu_time BENCH JOBS SERVER... - every job on every server, in turn.  Round 0 warms up.
measure_cpu_time() {
    local bench=$1 jobs=$2 job server round content figures
    shift 2
    for server; do
        server_up "$server"
    done
    for job in $jobs; do
        content=full
        [[ $job != @(extent:*|map|*-out) ]] || content=sparse
        lun_restore $content || lab_failed "cannot fill the LUN"
        for ((round = 0; round <= ROUNDS; round++)); do
            for server; do
                [[ $job != @(zero:*|trim:*|*-in) ]] || lun_restore full || lab_failed "cannot fill the LUN"
                figures=$(cpu_time_job "$job" "$server" 2>>"$LAB_DIR/log/nbd-cost") ||
                    lab_failed "the client fails: $job at $server"
                ((round == 0)) || printf '{"bench": "%s", "job": "%s", "server": "%s", "round": %d, %s\n' \
                    "$bench" "${job%:*}" "$server" "$round" "${figures#\{}" >>"$RAW"
            done
        done
    done
    servers_down
}
