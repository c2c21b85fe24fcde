#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: kernel-hosts
# A rolling upgrade from the last release.  Host a uses iscsi://, and b dm-multipath.
#
# Goal: no error, and no lost or stale write.  An upgraded a is always fenced with a LUN RESET,
# and b without one.
# Timeline, under load: a's proxy and plugin are upgraded, and then b's.  Hosts lose the SAN
# between these steps.

LAB_BACKEND=kernel
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
# shellcheck source=tests/lib/release.sh
. "$LAB_LIB/release.sh"
release_needed
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$LAB_TOP/tests/array/san.sh"
# shellcheck source=tests/lib/slow-aborts.sh
. "$LAB_LIB/slow-aborts.sh"
BLOCKCHECK_SIZE=1
LAB_DEVICE[a]=$(LAB_BACKEND=iscsi lun_device 1)

has_kernel() { [[ $1 == b ]]; }
resets() { array log | grep -c 'task done'; }
is_ready() { route_is "$1" local && paths_are "$1" 'good good' && peers_serve "$1"; }

# fails_over HOST SITUATION - with a write in the array.  Sets RESETS.
fails_over() {
    local host before
    for host in a b; do await "$host is ready" is_ready $host; done
    before=$(resets)
    hold_write "$1" "$1"
    black_hole "$1"
    wait "$FIRST_WRITER"
    is "$2: $1 fails over" "$(VM_HOST=$1 vm "$(writes 2 "$BLOCK"); h.flush()")" ok
    RESETS=$(($(resets) - before))
    array release >/dev/null
    newer_data_stays "$2"
    heal_paths "$1"
}

lab_up
array set tas on >/dev/null
BUILD=$RELEASE_TREE/build start_hosts
for host in a b; do
    blockcheck_start $host --rate 40 --threads 2 --depth 4 --reconnect 120
done

runs a "$BUILD" proxy
fails_over a "a is half upgraded"
runs a "$BUILD" plugin
fails_over a "a is upgraded"
check "the old b has reset the LUN" test "$RESETS" -gt 0
fails_over b "the new a fences the old b"
is "without a reset" "$RESETS" 0
await "b fails back" is_ready b
runs b "$BUILD"
fails_over a "both are upgraded"
check "the new b has reset the LUN" test "$RESETS" -gt 0
fails_over b "the new a fences the new b"
is "without a reset" "$RESETS" 0

for host in a b; do blockcheck_ok $host; done
lab_end
