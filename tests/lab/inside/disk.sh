# SPDX-License-Identifier: BSD-3-Clause
# /dev/detour/vmstore, of what the plugin of host a serves, and verifying writers
# on it: words for the scenarios about it, after guest.sh.
# shellcheck shell=bash disable=SC2034,SC2154 # what the lab's words read

DEVICE=/dev/detour/vmstore
DEVICE_PROGRAM=$BUILD/detour-device # whatever build the plugin is of
MNT=$LAB_DIR/mnt
LAB_DRIVER=${LAB_DRIVER:-nbd} # the kernel's, that makes the device

# kernel_is_at_least X.Y
kernel_is_at_least() {
    local major minor
    IFS=. read -r major minor _ </proc/sys/kernel/osrelease
    ((major * 1000 + minor >= ${1%.*} * 1000 + ${1#*.}))
}

device_is() {
    [[ $(readlink -f "$1") == "/dev/$LAB_DRIVER"* ]]
}

# device_start NAME SOCKET - nobody waits for it.
device_start() {
    lab_start "device-$1" a "$DEVICE_PROGRAM" --driver "$LAB_DRIVER" --socket "$2" "$1"
}

# device_up - udev obeys Debian's rules for disks, and ours.
device_up() {
    load_modules nbd
    [[ $LAB_DRIVER == nbd ]] || load_modules "$LAB_DRIVER"
    cp /lab/udev/*.rules /lib/udev/rules.d/ && udevadm control --reload
    device_start vmstore "$(socket a)"
    check "$DEVICE is there" within 20000 device_is "$DEVICE"
}

# device_leave - whatever happened, nothing of it holds the next scenario up.
device_leave() {
    [[ ! ${LAB_PID[load]-} ]] || kill -KILL "${LAB_PID[load]}"
    "$DEVICE_PROGRAM" --end vmstore >/dev/null 2>&1
    umount "$MNT" 2>/dev/null
    lab_leave
}

# own_disk DISK - a's LUN is one of the guest's own: faster, where no path is to fail.
own_disk() {
    LAB_HOSTS=(a)
    LAB_FENCE=drain
    LAB_DEVICE[a]=$1
    load_modules disk
    host_config a
    start_plugin a
}

# mounted FILE-SYSTEM-ON [OPTION...] - an ext4, made with these options.
mounted() {
    local disk=$1
    shift
    check "ext4" mkfs.ext4 -q -F "$@" "$disk"
    mkdir -p "$MNT"
    check "mounted" mount -t ext4 "$disk" "$MNT"
}

# measure_reads BENCH KIB DEPTH SERVER... - for make bench: half a second of reads
# from the DISK of each server in turn, BENCH_ROUNDS times.
# shellcheck disable=SC2153 # the scenario sets DISK
measure_reads() {
    local result round server
    for ((round = 1; round <= BENCH_ROUNDS; round++)); do
        for server in "${@:4}"; do
            result=$(reads "${DISK[$server]}" "$2" "$3" 500) || lab_failed "$server"
            printf '# measured {"bench": "%s", "job": "%sk-read-qd%s", ' "$1" "$2" "$3"
            printf '"server": "%s", "round": %s, "iops": %s, "cpu_us_op": %s}\n' \
                "$server" $round "${result% *}" "${result#* }"
        done
    done
}

# ---- writers (tests/tools/guestload.c) ------------------------------------------

LOAD=$LAB_DIR/load.out

# They rest between requests: each byte costs the one processor.
writers_start() {
    mkfifo "$LAB_DIR/load.in"
    exec {LOAD_TO}<>"$LAB_DIR/load.in"
    guestload "$MNT" 20 <"$LAB_DIR/load.in" >"$LOAD" 2>"$LAB_DIR/log/load" &
    LAB_PID[load]=$!
    within 30000 grep -q '^ready' "$LOAD" || lab_failed "no load"
}

# requests - answered until the last tick.
requests() {
    local line
    line=$(tail -n 1 "$LOAD")
    echo "${line##* }"
}

more_than() {
    (($(requests) > $1))
}

ticks_are() {
    (($(grep -c '^tick' "$LOAD") >= $1))
}

# writers_go_on - what is sent after now is answered.
writers_go_on() {
    local ticks
    ticks=$(grep -c '^tick' "$LOAD")
    within 5000 ticks_are $((ticks + 1)) &&
        within 60000 more_than $(($(requests) + 10))
}

expect_writers() {
    check "the writers go on: $1" writers_go_on
}

# writers_end - a check: they have seen no error, and all is as they wrote it.
writers_end() {
    local status
    echo end >&"$LOAD_TO"
    load_ended load 120000
    status=$?
    is "no error and no mismatch ($(tail -n 1 "$LOAD"))" $status 0
}

# trouble DISK - what the kernel's log tells of it, of /dev/detour/NAME below and
# of file systems.  What the LUN's own paths say while they are cut is not wanted.
trouble() {
    local disk
    disk=$(basename "$(readlink -f "$1")")
    dmesg | grep -E "I/O error.*($disk|nbd|ublk)|EXT4-fs (error|warning)|JBD2|\
WARNING:|BUG:|Oops|blocked for more than|Out of memory"
}
