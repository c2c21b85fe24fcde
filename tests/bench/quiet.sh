#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# The CPU time of a host whose LUNs get one request every 5 s, beside the last release.
#
# Usage: quiet.sh [files|iscsi|kernel] - by default each in turn
#
# Hosts a and b each run a proxy, the health service and a plugin for each of BENCH_LUNS (40)
# LUNs.  Host c runs only a proxy.  The whole cluster runs one version and then the other.
# The result is the mean of a and b over BENCH_QUIET_S (30) seconds.  A host on dm-multipath is
# emulated, so it is measured from outside, less what it uses without detour.
# QUIET_TREE names a tree in which the release is already built.

if (($# == 0)); then
    "$0" files && "$0" iscsi && "$0" kernel
    exit
fi
kind=$1 luns=${BENCH_LUNS:-40} seconds=${BENCH_QUIET_S:-30}
[[ $kind != kernel ]] || luns=${BENCH_LUNS:-4} # emulation is slow; the test array has up to 15
LAB_BACKEND=${kind/files/iscsi} LAB_SOCKET=loop LAB_LUN_SIZE=16M LAB_LUN_CONFIG=
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../lib/lab.sh"
[[ $kind =~ ^(files|iscsi|kernel)$ ]] || bail_out "usage: $0 [files|iscsi|kernel]"
# shellcheck source=tests/lib/release.sh
. "$LAB_LIB/release.sh"
RELEASE_TREE=${QUIET_TREE:-$BUILD/bench/release-$RELEASE} RELEASE_CFLAGS=
release_needed
lab_enter "$@"
LAB_LUN=lun1 LAB_FENCE=pr LAB_TGTD=(tgtd --nr_iothreads 1)
[[ $kind != files ]] || LAB_FENCE=drain

case $kind in
files) lun_device() { echo "$LAB_DIR/lun$1"; } ;;
kernel) # Linux registers with APTPL, which tgt refuses.
    ARRAY_VOLUMES=$luns
    # shellcheck source=tests/array/san.sh
    . "$LAB_TOP/tests/array/san.sh"
    lun_device() { echo "/dev/lun$1"; }
    ;;
esac

kernel_system() {
    printf '%s\n' "mem=$((384 + 16 * luns))M" rootflags=/ "init=$LAB_TOP/tests/lib/kernel-init"
}

# tgt's LUNs are in memory, so that a slow disk cannot make probes late.
san_lun() {
    truncate -s "$LAB_LUN_SIZE" {/run,"$LAB_DIR"}/"lun$1" &&
        tgt --op new --mode logicalunit --tid 1 --lun "$1" -b "/run/lun$1"
}

# attach_lun HOST N - a condition: /dev/lunN is a multipath device with both paths.
attach_lun() {
    # shellcheck disable=SC2016 # for the host's shell
    in_host "$1" sh -c 'for scan in /sys/class/scsi_host/*/scan; do echo "0 0 $0" >$scan; done
        set -- /sys/class/scsi_disk/*:$0/device/block/*/holders/*
        [ $# = 2 ] && ln -s "${1##*/}" /dev/lun$0' "$2"
}

add_luns() {
    local host=$1 n
    for ((n = 1; n <= luns; n++)); do
        ! has_kernel "$host" || eventually attach_lun "$host" $n || lab_failed "$host lacks LUN $n"
        ((n == 1)) || printf '%s\n' "[lun lun$n]" "device = $(lun_device $n)" \
            "fence = $LAB_FENCE" >>"$LAB_DIR/$host/detour.conf"
    done
}

start_host() {
    local host=$1
    start_proxy "$host"
    # Two pollers would share an answer, or not, by chance.
    [[ $host != c ]] || return 0
    lab_start "health-$host" "$host" "$BUILD/detour-health" --config "$LAB_DIR/$host/detour.conf"
}

# is_ready HOST N - a condition: that LUN is local, and both peers stand by.
is_ready() {
    [[ $(LAB_LUN=lun$2 status "plugin-$1-vm$2" route.phase 'peers.*.state') == $'local\nready ready' ]]
}

# measure NAME - both hosts at once, into NAME.a and NAME.b.
measure() {
    local host pids job jobs=()
    for host in a b; do
        if has_kernel $host; then
            mapfile -t pids < <(pgrep -s "${LAB_PID[kernel-$host]}")
        else
            mapfile -t pids < <(ip netns pids $host)
        fi
        "$LAB_TOP/tests/bench/idle.py" 1 "$seconds" "${pids[@]}" >"$LAB_DIR/$1.$host" &
        jobs+=($!)
    done
    for job in "${jobs[@]}"; do
        wait "$job" || lab_failed "a process has exited"
    done
}

# percent NAME
percent() {
    jq -s 'map(.percent_each) | (.[0] + .[1] - (.[2:] | add // 0)) * 50 | round / 100' \
        "$LAB_DIR"/{"$1",bare}.{a,b}
}

warnings() {
    cat "$LAB_DIR"/log/{plugin,proxy}-* | grep -c warning
}

# start_vms URI... - they end with their plugins.
start_vms() {
    nbd_python '
import nbd, sys, time
disks = []
for uri in sys.argv[1:]:
    disks.append(nbd.NBD())
    disks[-1].connect_uri(uri)
gap = 5 / len(disks)
while True:
    for request in lambda d: d.pread(4096, 0), lambda d: d.pwrite(bytes(4096), 0):
        for disk in disks:
            began = time.monotonic()
            request(disk)
            time.sleep(max(0, began + gap - time.monotonic()))
' "$@" >"$LAB_DIR/log/vms" 2>&1 &
    LAB_PID[vms]=$!
}

# run_cluster NAME BUILD
run_cluster() {
    local BUILD=$2 host n name warned uris=()
    for host in a b c; do start_host $host; done
    for ((n = 1; n <= luns; n++)); do
        for host in a b; do
            LAB_LUN=lun$n start_plugin $host vm$n
            eventually is_ready $host $n || lab_failed "LUN $n of $host does not become ready"
            uris+=("$(uri $host vm$n)")
        done
    done
    start_vms "${uris[@]}"
    nap 10000
    warned=$(warnings)
    nap 60000 # TIMERS_CALM_MS
    measure "$1"
    check "the VMs have had no error" running vms
    is "no warning has restarted the fast timers" "$(warnings)" "$warned"
    for name in "${!LAB_PID[@]}"; do
        [[ ! $name =~ ^(plugin|proxy|health)- ]] || stop "$name"
    done
}

lab_up
for ((n = 2; n <= luns; n++)); do
    [[ $kind == kernel ]] || san_lun $n || lab_failed "the array lacks LUN $n"
done
for host in a b c; do add_luns $host; done
run_cluster old "$RELEASE_TREE/build"
run_cluster new "$BUILD"
touch "$LAB_DIR"/bare.{a,b}
if [[ $kind == kernel ]]; then
    nap 10000 # until the helpers and the workers of udev have exited
    measure bare
else
    for version in old new; do
        diag "$(jq -r --arg version $version '.by_name[:12][] | "\($version): \(.name): " +
            "\(.percent * 100 | round / 100) %, \(.wakeups_per_s | round) wake-ups/s"' \
            "$LAB_DIR/$version.a")"
    done
fi
ours=$(percent new) old=$(percent old)
diag "$luns quiet LUNs, $kind: $RELEASE $old % of a core, this build $ours %, ratio $(
    jq -n "$ours / $old * 100 | round / 100"
)"
lab_end
