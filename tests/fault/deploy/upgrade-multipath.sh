#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: kernel-hosts idle
# A rolling upgrade from the last release on dm-multipath and a rollback, with faults between
# their steps.
#
# Goal: no error, and no lost or stale write, while the versions share a LUN or a host's key.
# Timeline, for each host under load: its proxy is upgraded, and it loses the SAN; its plugin
# is upgraded; all hosts lose a switch or the array; it loses the SAN while it carries a peer.

LAB_BACKEND=kernel KERNEL_SELECTOR=service-time
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
# shellcheck source=tests/lib/release.sh
. "$LAB_LIB/release.sh"
release_needed
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$LAB_TOP/tests/array/san.sh"
BLOCKCHECK_SIZE=1 PATIENCE_MS=120000

is_well() {
    route_is "$1" local && paths_are "$1" 'good good' && peers_serve "$1"
}

recover() {
    local h
    for h in "${LAB_HOSTS[@]}"; do
        eventually is_well "$h" || lab_failed "$h does not recover"
    done
}

# lose_san HOST WRITER - while the array holds a write of WRITER's VM, which then writes again.
lose_san() {
    local writer
    ((++block))
    array rule "name=old$block" "initiator=*:$1" op=write "lba=$((block * 8))" count=1 \
        hold=before >/dev/null
    VM_HOST=$2 vm "signal.alarm(120); $(writes 1 "$block"); $(writes 2 "$block")" \
        >"$LAB_DIR/said" 2>&1 &
    writer=$!
    check "a write of $2 hangs on a path of $1" eventually array_holds "old$block" 1
    black_hole "$1"
    wait "$writer"
    is "$2 overwrites that block without those paths" "$(<"$LAB_DIR/said")" ok
    array release >/dev/null
    heal_paths "$1"
    ctl "$2" return "$LAB_LUN" >/dev/null 2>&1
    recover
    is "the newer data stays" "$(on_lun "$block")" 2
}

# outage PORT... - until Linux has failed those paths.
outage() {
    local port h
    for port; do cut_path san "$port"; done
    for h in "${LAB_HOSTS[@]}"; do
        check "$h loses path $*" eventually has_failed "$h" $#
    done
    for port; do heal_path san "$port"; done
    recover
}

has_failed() {
    (($(status "plugin-$1-vm" 'lun_status.paths.*.state' | grep -o failed | wc -l) == $2))
}

# change_version HOST PEER PORT... - to the build in $version.
change_version() {
    stop_proxy "$1"
    BUILD=$version start_proxy "$1"
    recover
    lose_san "$1" "$1"
    stop_plugin "$1"
    BUILD=$version start_plugin "$1"
    recover
    outage "${@:3}"
    check "$1 carries $2" eventually ctl "$2" redirect "$LAB_LUN" "$1"
    lose_san "$1" "$2"
}

lab_up
array set tas on >/dev/null
array rule op=pr-out hold=before for=100 >/dev/null
BUILD=$RELEASE_TREE/build start_hosts
for host in "${LAB_HOSTS[@]}"; do
    blockcheck_start "$host" --rate 40 --threads 2 --depth 4 --reconnect 120
done

block=0
for version in "$BUILD" "$RELEASE_TREE/build"; do
    change_version a b 1
    change_version b a 1 2
    change_version c a 2
done

for host in "${LAB_HOSTS[@]}"; do blockcheck_ok "$host"; done
diag "$(array preempts | wc -l) fences, $(array log | grep -c 'task done') LUN RESETs"
lab_end
