# SPDX-License-Identifier: BSD-3-Clause
# /dev/detour/vmstore on hosts of the whole SAN, as an administrator has it; and
# all that must not matter to it.
# shellcheck shell=bash disable=SC2034 # what tests/lib reads
#
# A scenario sources this before story_up.  There is no systemd in the machines:
# the units' commands are given by hand.

LAB_LUN=vmstore
DEVICE=/dev/detour/$LAB_LUN
NODES=(a b) # hosts that use it
MNT=/mnt

# As detour-plugin@.service: a socket that a killed predecessor left is removed.
plugin_door() {
    machine_sh "$1" "mkdir -p /run/detour; rm -f /run/detour/$LAB_LUN.nbd"
    SAN_DOOR=(--unix "/run/detour/$LAB_LUN.nbd")
}

# device_up HOST - a check that there must be: detour-device@vmstore, and udev's rules
# for what it makes.
device_up() {
    machine_sh "$1" "cp /lab/udev/*.rules /lib/udev/rules.d/ &&
        udevadm control --reload"
    lab_start "device-$1" "$1" "$BUILD/detour-device" --driver "$LAB_DRIVER" "$LAB_LUN"
    must "$1: $DEVICE is there, by the $LAB_DRIVER driver" \
        within 20000 machine_sh "$1" "readlink $DEVICE | grep $LAB_DRIVER"
}

# device_down HOST - a check: nobody uses it, so it goes with its detour-device.
device_down() {
    machine_sh "$1" "udevadm settle" # it reads what its last user has closed
    stop "device-$1"
    check "$1: $DEVICE is not in use, and goes" \
        within 10000 machine_sh "$1" "test ! -e $DEVICE"
}

# device_leave COMMAND - on the way out, however a scenario ended: nothing may wait
# for the device, and COMMAND frees it on each node.
device_leave() {
    local h
    heal_everything >/dev/null
    for h in "${NODES[@]}"; do
        machine_sh "$h" "touch /run/lab/files-stop;
            /lab/build/detour-device --end $LAB_LUN; $1" >/dev/null 2>&1
    done
    story_leave
}

# device_errors HOST - what the kernel says of it, but that requests wait.
device_errors() {
    machine_sh "$1" "dmesg | grep -E '$LAB_DRIVER.*rror|rror.*$LAB_DRIVER|WARNING:|BUG:'"
}

# plugin_upgrade HOST - ended, and started from another file.
plugin_upgrade() {
    stop_plugin "$1"
    BUILD=$BUILD/rules start_plugin "$1"
}

# plugin_dies HOST - killed, and started again.
plugin_dies() {
    kill_plugin "$1"
    start_plugin "$1"
}

# half_of N COMMAND - to a, N / 2 times; between two it writes a whole file.
half_of() {
    local i
    "$2" a
    for ((i = 1; i < $1 / 2; i++)); do
        within 60000 written_more a $(($(written a) + 2)) ||
            lab_failed "a writes no more after $2, time $i"
        "$2" a
    done
    diag "$2: $i times"
}

# troubles LOOK - one after the other; after each "LOOK WHEN" has its checks.
#
#   LAB_KILLS, LAB_UPGRADES   of the plugin, half of them on a detour
troubles() {
    local look=$1 peer other kills=${LAB_KILLS:-2} upgrades=${LAB_UPGRADES:-2}
    half_of "$kills" plugin_dies
    "$look" "the plugin was killed"

    black_hole a
    expect_route a "redirected *" 15000
    "$look" "a takes a detour"
    peer=$(route_of a)
    peer=${peer#redirected }
    [[ $peer == b ]] && other=c || other=b
    kill_proxy "$peer"
    expect_route a "redirected $other" 15000
    "$look" "the peer was killed"
    start_proxy "$peer"
    half_of "$kills" plugin_dies
    expect_route a "redirected *" 15000
    "$look" "the plugin was killed on its detour"
    half_of "$upgrades" plugin_upgrade
    expect_route a "redirected *" 15000
    "$look" "it was upgraded on its detour"

    heal_path a 1
    heal_path a 2
    expect_route a local 60000
    "$look" "a is home"
    half_of "$upgrades" plugin_upgrade
    "$look" "the plugin was upgraded"
}

# ---- files, which each node writes all the time, in MNT/NODE -----------------------

files_begin() {
    local h
    for h in "${NODES[@]}"; do
        machine_sh "$h" "mkdir -p $MNT/$h; rm -f /run/lab/files-stop"
        lab_start "files-$h" "$h" /lab/machine/files write "$MNT/$h"
    done
}

# written HOST - how many files so far; written_more HOST N, a condition.
written() {
    machine_sh "$1" "wc -l </run/lab/sums"
}

written_more() {
    (($(written "$1") >= $2))
}

# expect_files WHEN - a check for each node: it goes on writing.
expect_files() {
    local h
    for h in "${NODES[@]}"; do
        check "$h goes on writing files: $1" \
            within 60000 written_more "$h" $(($(written "$h") + 3))
    done
}

files_end() {
    local h
    for h in "${NODES[@]}"; do
        machine_sh "$h" "touch /run/lab/files-stop"
        check "$h: the writer ends" within 30000 gone "files-$h"
        is "$h: the writer saw no error" \
            "$(machine_sh "$h" "cat /run/lab/files-$h.exit")" 0
        unset "SAN_ON[files-$h]"
    done
}

# checked WRITER READER - READER finds each of WRITER's files right.
checked() {
    machine_sh "$1" "tail -n 10 /run/lab/sums" >"$LAB_DIR/sums"
    machine_put "$2" "$LAB_DIR/sums" /run/lab/sums-of-"$1" &&
        machine_sh "$2" "files check $MNT/$1 /run/lab/sums-of-$1"
}
