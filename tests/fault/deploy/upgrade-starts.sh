#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: namespaces
# VMs start on every host during a rolling upgrade from the last release, and a rollback.
#
# Goal: no start is refused, and no running host is fenced.
# Timeline: a, b and c are upgraded while the LUN is not reserved.  It is reserved, c is
# rolled back and shut down, and b is rolled back.  LAB_BACKEND=kernel takes dm-multipath.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
# shellcheck source=tests/lib/release.sh
. "$LAB_LIB/release.sh"
release_needed
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$LAB_TOP/tests/array/san.sh"
LAB_LUN_CONFIG=$'reserve = manual\nprobe_timeout = 10s\nio_timeout = 25s\nlink_timeout = 5s\nopen_timeout = 15s'
OLD=$RELEASE_TREE/build
declare -A installed=([a]=$OLD [b]=$OLD [c]=$OLD)

# Of other hosts' keys.
fences_of() { array preempts | grep -Ec ":[^$1] de70.{3}00$(host_number "$1")"; }

# starts HOST... - each starts a VM, as the hook does.  Prints who has failed.
starts() {
    local host pids=()
    for host; do
        { BUILD=${installed[$host]} ask_gone "$host" --any --wait 60s >>"$LAB_DIR/log/starts" 2>&1 ||
            echo "$host"; } &
        pids+=($!)
    done
    wait "${pids[@]}"
}

# replace HOST BUILD OTHER... - the others start VMs while each of its services is down.
replace() {
    local host=$1 service starter
    installed[$host]=$2
    for service in proxy plugin; do
        "stop_$service" "$host" >/dev/null
        starts "${@:3}" >"$LAB_DIR/refused" &
        starter=$!
        BUILD=$2 "start_$service" "$host"
        wait "$starter"
        is "$host restarts its $service: VMs start elsewhere" "$(<"$LAB_DIR/refused")" ""
        is "and then on every host" "$(starts "$host" "${@:3}")" ""
    done
    eventually route_is "$host" local || lab_failed "$host does not return to its paths"
}

lab_up
BUILD=$OLD start_hosts
replace a "$BUILD" b c
replace b "$BUILD" a c
replace c "$BUILD" a b
is "nobody was fenced" "$(fences_of a) $(fences_of b) $(fences_of c)" "0 0 0"

check "the LUN is reserved" in_host a "$BUILD/detourctl" --config "$LAB_DIR/a/detour.conf" reserve "$LAB_LUN"
replace c "$OLD" a b
is "nobody was fenced" "$(fences_of a) $(fences_of b) $(fences_of c)" "0 0 0"
stop_plugin c >/dev/null
stop_proxy c >/dev/null
power_off c
is "an old host is shut down: VMs start" "$(starts a b)" ""
replace b "$OLD" a
is "no running host was fenced" "$(fences_of a) $(fences_of b)" "0 0"
lab_end
