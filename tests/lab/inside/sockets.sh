# SPDX-License-Identifier: BSD-3-Clause
# For make bench: a real dm-multipath device, read directly, through ublk, and
# through the nbd driver on each of the plugin's two sockets.  Then ublk while
# redirected.  ublk is compared with the last release, if the guest has that.
# shellcheck shell=bash disable=SC2034 # what the lab's words read
#
# What is measured is a line "# measured JSON".

# shellcheck source=tests/lab/inside/guest.sh
. "$(dirname "$0")/guest.sh"
lab_enter "$@"
# shellcheck source=tests/lab/inside/disk.sh
. "$(dirname "$0")/disk.sh"

# add_disk NAME DRIVER SOCKET
add_disk() {
    DISK[$1]=/dev/detour/$1
    LAB_DRIVER=$2 device_start "$1" "$3"
    within 20000 test -b "${DISK[$1]}" || lab_failed "no device $1"
}

# add_ublk NAME [PEER] - with a plugin of its own.
add_ublk() {
    LAB_SOCKET=loop start_plugin a "$1"
    add_disk "$1" ublk "$(socket a "$1").nbdkit"
    [[ ! ${2-} ]] || {
        within 30000 post "plugin-a-$1" /redirect "{\"peer\": \"$2\"}" &&
            within 30000 route_is a "redirected $2" "$1"
    } || lab_failed "$1 is not redirected"
    ublks+=("$1")
}

add_release() {
    [[ ! -d /lab/release ]] ||
        BUILD=/lab/release DEVICE_PROGRAM=/lab/release/detour-device add_ublk "$@"
}

LAB_HOSTS=(a) # the one processor would also pay for standby connections
lab_up
# All read the same blocks, so the first one would pay for filling the cache of LIO.
dd if=/dev/loop0 of=/dev/null bs=1M 2>/dev/null || lab_failed "cannot read the LUN"
LAB_SOCKET=loop start_plugin a
declare -A DISK=([device]=$(host_device a) [socket]=$DEVICE)
device_up
load_modules ublk
add_disk detour nbd "$(socket a).nbdkit"
add_disk ublk ublk "$(socket a).nbdkit"
ublks=(ublk)
add_release release
measure_reads multipath 4 1 "${ublks[@]}" socket detour device
measure_reads multipath 4 32 "${ublks[@]}" socket detour device
measure_reads multipath 128 8 "${ublks[@]}" socket detour device
check "the multipath device got its requests from io_uring's thread" \
    grep -q iou-wrk "/proc/${LAB_PID[plugin-a-vm]}"/task/*/comm

LAB_HOSTS=(a b) ublks=() LAB_DEVICE[b]=$(host_device b)
host_config a
host_config b
start_proxy b
add_ublk ublk-peer b
add_release release-peer b
measure_reads multipath 4 32 "${ublks[@]}"
lab_end
