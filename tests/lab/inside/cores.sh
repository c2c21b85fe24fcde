# SPDX-License-Identifier: BSD-3-Clause
# For make bench: what each thread spends on a request to one busy LUN, a dm-multipath device
# whose SCSI disks take 0.2 ms and have no cache.  The plugins serve one ublk device in turn.
# shellcheck shell=bash disable=SC2034 # what the lab's functions read

# shellcheck source=tests/lab/inside/guest.sh
. "$(dirname "$0")/guest.sh"
lab_enter "$@"
# shellcheck source=tests/lab/inside/disk.sh
. "$(dirname "$0")/disk.sh"
# shellcheck source=tests/lab/inside/scsi.sh
. "$(dirname "$0")/scsi.sh"
LAB_DRIVER=ublk LAB_UBLK_THREADS=4
LOCAL_JOBS=(read write large single one-vm sync unsynced)
# The arguments of tests/bench/busy-vms.c
declare -A JOB=([read]="4 32 4 read 4000" [write]="4 32 4 write 4000" [large]="4 16 128 read 1000"
    [single]="1 1 4 read 500" [one-vm]="1 32 4 read 4000" [sync]="4 1 4 sync 1000"
    [deadline]="4 32 4 read 4000" [unsynced]="4 1 4 write 1000" [redirected]="4 32 4 read 2000")

# measure SERVER JOB...
measure() {
    local job round result disk=$DEVICE
    [[ $1 != device ]] || disk=$MAP
    for job in "${@:2}"; do
        for ((round = 1; round <= BENCH_ROUNDS; round++)); do
            # shellcheck disable=SC2086 # words
            result=$("$BUILD/tests/bench/busy-vms" "$disk" ${JOB[$job]}) || lab_failed "$1: $job"
            printf '# measured {"bench": "cores", "job": "%s", "server": "%s", "round": %s, %s}\n' \
                "$job" "$1" $round "$result"
        done
    done
}

plugin_ns() {
    cat "/proc/${LAB_PID[plugin-a-vm]}"/task/*/schedstat | awk '{ n += $1 } END { printf "%.0f", n }'
}

# measure_quiet SERVER
measure_quiet() {
    local before
    nap 5000
    before=$(plugin_ns)
    nap 20000
    printf '# measured {"bench": "cores", "quiet": "%s", "ns_per_s": %s, "kib": %s}\n' \
        "$1" $((($(plugin_ns) - before) / 20)) \
        "$(awk '/^Pss_Anon:/ { print $2 }' "/proc/${LAB_PID[plugin-a-vm]}/smaps_rollup")"
}

# The next plugin has the present $BUILD and configuration.
replace_plugin() {
    kill_plugin a
    host_config a
    start_plugin a
    reads "$DEVICE" 4 64 10 >/dev/null || lab_failed "the next plugin does not serve"
}

# measure_redirected THREADS CONNECTIONS
measure_redirected() {
    LAB_UBLK_THREADS=$1 LAB_LUN_CONFIG="connections = $2" replace_plugin
    nap 3000 # until all connections are ready
    { within 30000 post plugin-a-vm /redirect '{"peer": "b"}' &&
        within 30000 route_is a "redirected b"; } || lab_failed "a is not redirected"
    measure "threads-$1-connections-$2" redirected
    { post plugin-a-vm /return && within 30000 route_is a local; } >/dev/null ||
        lab_failed "a does not return"
}

scsi_up 64 fake_rw=1
scsi_latency constant 200
own_disk $MAP
device_up
# udev would read the partition table after each job that writes.
udevadm settle && udevadm control --exit

measure device deadline
measure threads-4 deadline
echo none >/sys/block/dm-0/queue/scheduler || lab_failed "cannot change the scheduler"
measure device "${LOCAL_JOBS[@]}"
for threads in 4 1; do
    LAB_UBLK_THREADS=$threads replace_plugin
    measure threads-$threads "${LOCAL_JOBS[@]}"
    measure_quiet threads-$threads
done
if [[ -d /lab/release ]]; then
    BUILD=/lab/release LAB_UBLK_THREADS='' replace_plugin
    measure release "${LOCAL_JOBS[@]}"
    measure_quiet release
fi

LAB_WRAP=(env "BENCH_LOCKS=$LAB_DIR/locks" "LD_PRELOAD=$BUILD/tests/bench/locks.so")
replace_plugin
BENCH_LOCKS=$LAB_DIR/locks measure locks read write

LAB_WRAP=() LAB_HOSTS=(a b) LAB_DEVICE[b]=$MAP
host_config b
start_proxy b
measure_redirected 1 2
measure_redirected 4 2
measure_redirected 4 4
lab_end
