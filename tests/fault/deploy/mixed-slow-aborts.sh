#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: kernel-hosts
# Host a runs the last release, and b runs this code.  The array holds a write, and the
# abort waits for it.
#
# Goal: each host fences the other safely, also when a has an old plugin and a new proxy.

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

# fails_over HOST PEER
fails_over() {
    recover
    hold_write "$1" "$1"
    slow_abort "$2" black_hole "$1"
    overwrite "$1"
}

# fence_each_other WHAT-A-IS
fence_each_other() {
    fails_over a b
    newer_data_stays "a new host fences $1"
    fails_over b a
    newer_data_stays "$1 fences a new host"
    recover
    peer_aborts_own_key b a
    newer_data_stays "a new host fences $1 during its own abort"
    recover
    peer_aborts_own_key a b
    newer_data_stays "$1 fences a new host during its own abort"
}

lab_up
array set tas on >/dev/null
runs a "$RELEASE_TREE/build"
runs b "$BUILD"
fence_each_other "an old host"
recover
runs a "$BUILD" proxy
fence_each_other "a half-upgraded host"
lab_end
