# SPDX-License-Identifier: BSD-3-Clause
# For make bench: a disk in memory, and /dev/detour/NAME on it by both drivers.
# The nbd driver runs on the plugin's own socket, and as "nbd" on nbdkit's.
# shellcheck shell=bash
#
# What is measured is a line "# measured JSON".

# shellcheck source=tests/lab/inside/guest.sh
. "$(dirname "$0")/guest.sh"
lab_enter "$@"
# shellcheck source=tests/lab/inside/disk.sh
. "$(dirname "$0")/disk.sh"
declare -A DISK=([device]=/dev/ram0 [socket]=$DEVICE [nbd]=/dev/detour/nbdkit
    [ublk]=/dev/detour/ublk)

insmod /modules/brd.ko rd_nr=1 rd_size=65536
check "a disk with data" dd if=/dev/zero of=/dev/ram0 bs=1M count=64 conv=fsync
LAB_SOCKET=loop own_disk /dev/ram0
device_up
device_start nbdkit "$(socket a).nbdkit"
check "a second device on nbdkit's socket" within 20000 test -b "${DISK[nbd]}"
load_modules ublk
LAB_DRIVER=ublk device_start ublk "$(socket a).nbdkit"
check "a device by ublk beside it" within 20000 test -b "${DISK[ublk]}"

for depth in 1 16; do
    measure_reads drivers 4 $depth ublk socket nbd device
done
lab_end
