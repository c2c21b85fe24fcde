# SPDX-License-Identifier: BSD-3-Clause
# For make bench: a dm-multipath device whose disks take 0 to 2 ms for each request, read
# directly, through ublk with and without ublk_deep, and through nbd.
# Also the highest rate through ublk, and the memory of a quiet plugin with ublk.
# shellcheck shell=bash disable=SC2034 # what the lab's functions read

# shellcheck source=tests/lab/inside/guest.sh
. "$(dirname "$0")/guest.sh"
lab_enter "$@"
# shellcheck source=tests/lab/inside/disk.sh
. "$(dirname "$0")/disk.sh"
# shellcheck source=tests/lab/inside/scsi.sh
. "$(dirname "$0")/scsi.sh"
declare -A DISK=([device]=$MAP [socket]=/dev/detour/nbd [ublk]=$DEVICE
    [deep]=/dev/detour/$LAB_LUN)

scsi_up 1 fake_rw=1
scsi_latency scattered 1000
both_drivers_up
awk '/^Pss_Anon:/ { print "# measured {\"bench\": \"cost\", " \
    "\"what\": \"quiet plugin with ublk\", \"kib\": " $2 "}" }' \
    "/proc/${LAB_PID[plugin-a-vm]}/smaps_rollup"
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
