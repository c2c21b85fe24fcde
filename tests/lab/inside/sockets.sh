# SPDX-License-Identifier: BSD-3-Clause
# For make bench: a real dm-multipath device, read directly and through the
# kernel's NBD client on each of the plugin's two sockets.
# shellcheck shell=bash
#
# Each in turn, five times; what is measured is a line "# measured JSON".

# shellcheck source=tests/lab/inside/guest.sh
. "$(dirname "$0")/guest.sh"
lab_enter "$@"
# shellcheck source=tests/lab/inside/disk.sh
. "$(dirname "$0")/disk.sh"

LAB_HOSTS=(a)
lab_up
LAB_SOCKET=loop start_plugin a
declare -A DISK=([device]=$(host_device a) [socket]=$DEVICE
    [detour]=/dev/detour/nbdkit)
device_up
device_start nbdkit "$(socket a).nbdkit"
check "a second device on nbdkit's socket" within 20000 test -b "${DISK[detour]}"

for depth in 1 16; do
    for round in 1 2 3 4 5; do
        for server in socket detour device; do
            measure_reads multipath $server "${DISK[$server]}" $depth $round
        done
    done
done
check "the multipath device got its requests from io_uring's thread" \
    grep -q iou-wrk "/proc/${LAB_PID[plugin-a-vm]}"/task/*/comm
lab_end
