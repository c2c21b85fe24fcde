#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: namespaces idle
# No room in the state directory, and a run directory that is read-only.
#
# Goal: a full disk takes no host from the SAN and stops no detour, nor its end:
# what is saved goes where something was saved before.  Only the first time after
# an upgrade needs room for a new key: that is told, and done once there is room.
# A plugin that cannot keep its state does not start, and says why.
# Timeline: a's state directory is full; 0 both paths reset; <= 2 s a is
# redirected; healed: a is home.  With the keys of the first release: healed: a
# stays redirected; room: <= 5 s a is home.  The same with the run directory
# read-only, where nothing at all is missed.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"

# fill_up DIR - until not one byte more goes in.
fill_up() {
    dd if=/dev/zero of="$1/ballast" bs=4k status=none 2>/dev/null
    ! echo x >"$1/more" 2>/dev/null || lab_failed "$1 is not full"
    rm -f "$1/more"
}

state=$LAB_DIR/a/state
mkdir -p "$state"
mount -t tmpfs -o size=256k tmpfs "$state" || lab_failed "no tmpfs"
lab_up
start_hosts
check "peers stand by" eventually peer_serves a b
load_start a
blockcheck_start a

# there MARK - redirected as soon as ever.
there() {
    load_mark a "$1"
    reset_path a 1
    reset_path a 2
    expect_route a "redirected *"
    expect_io a
    expect_stall a "$1" 500
}

fill_up "$state"
there full
load_mark a back
heal_paths a
expect_route a local
expect_stall a back 500
rm "$state/ballast"

keys=$(echo "$state"/*.vm.keys)
printf '%016x\n' 1 >"$keys.first" && mv "$keys.first" "$keys" # as it had them
fill_up "$state"
there upgraded
load_mark a wait
heal_paths a
check "paths log in again" eventually paths_are a "good good"
check "why it does not come home is logged" eventually \
    logged plugin-a-vm "No space left on device"
nap 1500
check "without room for a key it stays with the peer" route_is a "redirected *"
expect_io a
rm "$state/ballast"
expect_route a local
expect_stall a wait 500
is "there is room for all keys from now on" "$(stat -c %s "$keys")" 40960

# told NAME REGEX - how many lines of its log say that
told() {
    grep -Ec -- "$2" "$LAB_DIR/log/$1"
}

printf '%016x\n' 1 >"$keys"
fill_up "$state"
before=$(told plugin-a-vm "cannot save keys")
check "local with a full disk: a path that fails" reset_path a 1
check "is told" eventually paths_are a "failed good"
expect_io a
is "one path is enough" "$(route_of a)" local
heal_path a 1
nap 1500
expect_io a
at_most "it is told once, not with each try" \
    $(($(told plugin-a-vm "cannot save keys") - before)) 1 lines
reset_path a 2
heal_path a 2
check "both paths are there, and none may write" \
    eventually paths_are a "good good"
expect_io a
expect_route a "redirected *"
rm "$state/ballast"
check "both paths are good" eventually paths_are a "good good"
expect_route a local

# A name that has no file yet needs room for one.
fill_up "$state"
launch_plugin a other
check "a new plugin without room ends" eventually gone plugin-a-other
lab_kill plugin-a-other KILL
check "and names the directory and the cause" \
    logged plugin-a-other "$state.*No space left"
rm "$state/ballast"

# The run directory: locks, certificates' folder and sockets are there already.
mkdir "$LAB_RUN/elsewhere" # for a socket
{ mount --bind "$LAB_RUN/a" "$LAB_RUN/a" &&
    mount -o remount,bind,ro "$LAB_RUN/a"; } || lab_failed "no bind mount"
load_mark a readonly
reset_path a 1
reset_path a 2
expect_route a "redirected *"
expect_io a
heal_paths a
expect_route a local 30000 # after the fourth detour its paths are trusted late
expect_stall a readonly 500
: >"$LAB_DIR/log/plugin-a-other"
lab_start plugin-a-other a "${LAB_WRAP[@]}" \
    nbdkit -f -U "$LAB_RUN/elsewhere/other.nbd" \
    "$BUILD/nbdkit-detour-plugin.so" \
    lun="$LAB_LUN" config="$LAB_DIR/a/detour.conf" client=other
check "a new plugin ends" eventually gone plugin-a-other
lab_kill plugin-a-other KILL
check "and names the run directory and the cause" \
    logged plugin-a-other "$LAB_RUN/a.*Read-only"
umount "$LAB_RUN/a"
blockcheck_ok a
expect_no_error a
trap 'umount "$state"; rm -rf "$LAB_DIR"' EXIT # lab_end stops who uses it
lab_end
