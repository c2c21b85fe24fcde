# SPDX-License-Identifier: BSD-3-Clause
# What the kernel sends again to the next plugin is no ghost.
# shellcheck shell=bash disable=SC2034 # what the lab's words read
#
# Goal: a write to /dev/detour/vmstore hangs in the disk when the plugin is killed.
# The kernel sends it again to the next plugin, and a newer one to the same block
# follows.  What hung does not land on that.  Without the rule it does.
#
#   nbdkit, with tests/tools/holdwrites.c     what makes a write late
#     |
#   /dev/nbd1                                 a's LUN
#     |
#   the plugin of a, and /dev/detour/vmstore  which outlives it

export BUILD=/lab/build
# shellcheck source=tests/lib/ghost.sh
. /lab/tests/lib/ghost.sh
GHOST_PROXIES=()
# shellcheck source=tests/lab/inside/guest.sh
. "$(dirname "$0")/guest.sh"
lab_enter "$@"
DEVICE=/dev/detour/vmstore
LAB_HOSTS=(a)
LAB_FENCE=drain

leave() {
    "$BUILD/detour-device" --end vmstore >/dev/null 2>&1
    nbd-client -d /dev/nbd1 >/dev/null 2>&1
    lab_leave
}

calm() {
    release_all
    within 60000 route_is a local
}

# write CHAR - to this round's block, past the host's page cache.
write() {
    qemu-io -n -f raw -c "write -P $(printf '%d' "'$1") $GHOST_AT 4096" \
        $DEVICE >"$LAB_DIR/log/write-$1" 2>&1
}

ended() {
    ! kill -0 "$writer"
}

# Who waits for what hangs is let go on when that is let go.
resent() {
    hold old at=medium "offset=$GHOST_AT" count=4096 max=1
    write O &
    writer=$!
    caught old || return
    vm_close a
    kill_plugin a
    launch_plugin a
    within $((GHOST_PATIENCE + 5000)) ended || release old
    wait $writer || not_so "the write failed" || return
    write N || not_so "the newer write failed" || return
    release old
    settle
    GHOST_GOT=$(dd if=/run/lab/disk bs=1 skip="$GHOST_AT" count=1 2>/dev/null)
}

DRIVER=${LAB_DRIVER:-nbd}
load_modules nbd
load_modules "$DRIVER"
cp /lab/udev/60-detour.rules /lib/udev/rules.d/ && udevadm control --reload
disk_that_holds 16M || lab_failed "no disk"
trap leave EXIT
LAB_DEVICE[a]=/dev/nbd1
host_config a
lab_start device-vmstore a "$BUILD/detour-device" --driver "$DRIVER" \
    --socket "$(socket a)" vmstore
programs predecessor
check "$DEVICE is there" within 20000 test -b $DEVICE
expect_corrupt "a write that the kernel sends again" predecessor resent
programs ""
expect_clean "a write that the kernel sends again" resent
lab_end
