#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: namespaces
# Hosts of the last release and of this code fail over through each other.
#
# Goal: in both directions, a write that the target holds takes no effect after a
# newer one, whether it hangs on the host's own path or on a peer's.
# Timeline: a runs one version, b and c the other.  a's write is held and a loses
# its paths; it fails back; a is redirected to b, its write is held there and b
# freezes.  a dies with a write held on b's path, and detourctl gone of each version
# must wait for that write.  Then the versions change places, on the same state directories.

# shellcheck source=tests/lib/ghost.sh
. "$(dirname "$0")/../../lib/ghost.sh"
# shellcheck source=tests/lib/release.sh
. "$LAB_LIB/release.sh"
release_needed
lab_enter "$@"

on_own_path() {
    hold_write old request "" max=1
    vm a write old 0 O
    caught old || return
    black_hole a
    overtake a old || return
    route_is a "redirected *" || not_so "a is $(route_of a)" || return
    content a 0
}

on_peers_path() {
    redirect a b || return
    hold_write old request b
    vm a write old 0 O
    caught old || return
    freeze proxy-b
    overtake a old || return
    [[ $(route_of a) != "redirected b" ]] || not_so "a is still at b" || return
    thaw proxy-b
    settle
    content a 0
}

# gone_says BUILD STATUS REGEX ARGUMENTS... - that version's detourctl gone on c.
gone_says() {
    local said rc
    said=$(BUILD=$1 ask_gone c "${@:4}" 2>&1)
    rc=$?
    echo "exit status $rc: $said"
    ((rc == $2)) && grep -Eq -- "$3" <<<"$said"
}

# b_is_clear BUILD
b_is_clear() {
    [[ $(BUILD=$1 ask_gone c a --wait 1s 2>&1) == *'peer b, lun disk: clear'* ]]
}

# after_a_death NAME CLIENT-BUILD PEER-BUILD - a's plugin dies while b carries its write.
after_a_death() {
    local build peer holds='peer b, lun disk: not clear: .*(session of a is open|writes of a)'
    { vm_open a && redirect a b; } || lab_failed "a is not redirected: $GHOST_WHY"
    hold_write last medium b max=1
    vm a write last 0 O
    check "$1: a's last write is held on b's path" caught last
    kill_plugin a
    for build in "${@:2}"; do
        check "$1: gone waits for it ($build)" gone_says "$build" 1 "$holds" a --wait 1s
        check "$1: so does --any ($build)" gone_says "$build" 1 "$holds" --any --wait 1s
    done
    release_all
    for build in "${@:2}"; do
        check "$1: b is clear when the write has ended ($build)" within 60000 b_is_clear "$build"
    done
    # Each question has asked for a fence of a.  tgt answers only the last reset or abort that
    # meets a held command (abort_cmd() in usr/target.c), and a proxy can wait long for the others.
    for peer in b c; do
        kill_proxy $peer
        BUILD=$3 start_proxy $peer
    done
    for build in "${@:2}"; do
        check "$1: then all is clear ($build)" \
            gone_says "$build" 0 '^all clear' a --strict --wait 60s
    done
}

# mixed NAME CLIENT-BUILD PEER-BUILD
mixed() {
    ghost_kill
    BUILD=$3 start_proxy b
    BUILD=$3 start_proxy c
    BUILD=$2 start_plugin a
    expect_clean "$1, held on its own path" on_own_path
    expect_clean "$1, held on a peer's path" on_peers_path
    check "$1: it fails back" calm
    after_a_death "$1" "$2" "$3"
}

GHOST_ROUNDS=1
san_that_holds
lab_up
mixed "an old host through new peers" "$RELEASE_TREE/build" "$BUILD"
mixed "a new host through old peers" "$BUILD" "$RELEASE_TREE/build"
ghost_kill
lab_end
