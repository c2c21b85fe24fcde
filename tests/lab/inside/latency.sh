# SPDX-License-Identifier: BSD-3-Clause
# For make bench: a dm-multipath device whose disk takes 1 ms for each request, read
# directly, through ublk with and without ublk_deep, and through nbd.
# Also the highest rate through ublk, and the memory of a quiet plugin with ublk.
# shellcheck shell=bash disable=SC2034 # what the lab's functions read

# shellcheck source=tests/lab/inside/guest.sh
. "$(dirname "$0")/guest.sh"
lab_enter "$@"
# shellcheck source=tests/lab/inside/disk.sh
. "$(dirname "$0")/disk.sh"
declare -A DISK=([device]=/dev/mapper/slow [socket]=/dev/detour/nbd [ublk]=$DEVICE
    [deep]=/dev/detour/$LAB_LUN)

check "a disk with latency" insmod /modules/null_blk.ko gb=1 irqmode=2 completion_nsec=1000000
check "a multipath device on it" dmsetup create slow --uuid mpath-slow \
    --table "0 $((1 << 21)) multipath 0 0 1 1 service-time 0 1 0 /dev/nullb0"
LAB_SOCKET=both own_disk "${DISK[device]}"
LAB_DRIVER=ublk device_up
awk '/^Pss_Anon:/ { print "# measured {\"bench\": \"cost\", " \
    "\"what\": \"quiet plugin with ublk\", \"kib\": " $2 "}" }' \
    "/proc/${LAB_PID[plugin-a-vm]}/smaps_rollup"
device_start nbd "$(socket a)"
check "a second device by nbd" within 20000 test -b "${DISK[socket]}"
LAB_UBLK_DEEP=1 host_config a
LAB_SOCKET=both start_plugin a deep
lab_start device-deep a "$DEVICE_PROGRAM" --config "$LAB_DIR/a/detour.conf" --driver ublk \
    --socket "$(socket a deep)" "$LAB_LUN"
check "a deep device" within 20000 test -b "${DISK[deep]}"
udevadm settle

for depth in 1 32; do
    measure_reads latency 4 $depth ublk deep socket device
done
# The ceiling of one processor: the disk would allow twice as much or more.
measure_reads latency 4 64 ublk deep
measure_reads latency 128 64 ublk deep
measure_reads latency 1024 16 ublk deep
lab_end
