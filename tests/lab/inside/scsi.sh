# SPDX-License-Identifier: BSD-3-Clause
# For the benchmarks: a multipath device on four SCSI paths without a write cache.
# Plain multipath and detour then both pay for Linux's SCSI stack.  After disk.sh.
# shellcheck shell=bash

MAP=/dev/mapper/flash
SCSI_DEBUG=/sys/bus/pseudo/drivers/scsi_debug
SCSI_NO_CACHE=0x1000 # SDEBUG_OPT_N_WCE

scsi_has_disks() { (($(echo /sys/block/sd* | wc -w) == 5)); }

# scsi_up GIB [PARAMETER...] - of scsi_debug.  With fake_rw=1 it moves no data.
scsi_up() {
    local disk paths=()
    insmod /modules/scsi_debug.ko add_host=5 vpd_use_hostno=0 clustering=1 \
        opts=$SCSI_NO_CACHE "virtual_gb=$1" "${@:2}" || lab_failed "no scsi_debug"
    within 20000 scsi_has_disks || lab_failed "no SCSI disks"
    udevadm settle
    for disk in /sys/block/sd*; do
        echo 64 >"$disk/device/queue_depth"
        # One of the disks can fail every read from its start, so there is a spare.
        ! reads "/dev/${disk##*/}" 4 1 1 &>/dev/null || paths+=("/dev/${disk##*/}")
    done
    dmsetup create flash --uuid "mpath-3$(cut -d. -f2 "$disk/device/wwid")" \
        --table "0 $(<"$disk/size") multipath 0 0 1 1 service-time 0 4 0 ${paths[*]:0:4}" ||
        lab_failed "no multipath device"
}

# scsi_latency constant|scattered MICROSECONDS - scattered: evenly, from 0 to twice that.
scsi_latency() {
    local random=0
    [[ $1 == constant ]] || random=1
    { echo $random >$SCSI_DEBUG/random &&
        echo $(($2 * 1000 * (random + 1))) >$SCSI_DEBUG/ndelay; } ||
        lab_failed "cannot set the latency"
}

# both_drivers_up - $MAP through ublk as $DEVICE, and through nbd as /dev/detour/nbd.
both_drivers_up() {
    LAB_SOCKET=both own_disk $MAP
    LAB_DRIVER=ublk device_up
    device_start nbd "$(socket a)"
    check "a second device by nbd" within 20000 test -b /dev/detour/nbd
}
