# SPDX-License-Identifier: BSD-3-Clause
# A fenced host's write that hangs in the array, reached through dm-multipath.
# shellcheck shell=bash disable=SC2034 # what the lab's words read
#
# Goal: an array that is trusted to abort is told to: PREEMPT AND ABORT leaves for
# it, never PREEMPT, though the host that fences has the LUN as a map, whose own
# ioctl would lose the difference.  What hung never lands on newer data.  Without
# the abort it does.
# Timeline of a round: a's write hangs behind the array's cache; a's paths fail;
# the route is redirected to b, which fences a; the write is sent again, and a newer
# one follows it; what hung is let go; the paths are back, the route is local.
#
#   nbdkit, with tests/tools/holdwrites.c     what makes a write late
#     |
#   /dev/nbd1, iblock     LIO under another maker's name, so that it is trusted
#     |                   (lun/disk/quirk.h); over iSCSI, since its PREEMPT AND ABORT
#     |                   waits for itself when tcm_loop is below (fence.sh)
#   two portals on lo: a has the LUN as number 0, b as 1
#
# Then the number under which a has the LUN leads to another volume.  The target
# tells it on whatever LUN of it is asked first, here number 7; the kernel goes on
# writing.  Goal: what the VM writes from then on is on its own volume, through b.
#
#   GHOST_ROUNDS=50

export BUILD=/lab/build
# shellcheck source=tests/lib/ghost.sh
. /lab/tests/lib/ghost.sh
GHOST_PROXIES=(b)
# shellcheck source=tests/lab/inside/guest.sh
. "$(dirname "$0")/guest.sh"
lab_enter "$@"

COMPANY=0a1b2c # of no maker that detour knows
LUN_WWID=36${COMPANY}$LUN_SERIAL
ARRAY=$TARGET/core/iblock_0/late
OTHER=$TARGET/core/fileio_1/other
IQN=iqn.2026-11.test.lab:array
TRACE=/sys/kernel/tracing
PORTALS=(127.0.0.1:3260 127.0.0.1:3261)

# ---- the array ---------------------------------------------------------------

lun_make() {
    mkdir -p "$ARRAY" && echo "udev_path=/dev/nbd1" >"$ARRAY/control" &&
        echo "$LUN_SERIAL" >"$ARRAY/wwn/vpd_unit_serial" &&
        echo "0x$COMPANY" >"$ARRAY/wwn/company_id" &&
        echo LABARRAY >"$ARRAY/wwn/vendor_id" && echo 1 >"$ARRAY/enable"
}

other_make() {
    truncate -s 64M /run/lab/other && mkdir -p "$OTHER" &&
        echo "fd_dev_name=/run/lab/other,fd_dev_size=67108864" \
            >"$OTHER/control" &&
        echo other >"$OTHER/wwn/vpd_unit_serial" && echo 1 >"$OTHER/enable"
}

# number HOST NUMBER VOLUME - lead it there; what it led to before is let go.
number() {
    local lun=$TARGET/iscsi/$IQN-$1/tpgt_1/lun/lun_$2
    mkdir -p "$lun" && rm -f "$lun/lun" && ln -s "$3" "$lun/lun"
}

# target_make HOST NUMBER - the LUN under that number, for everybody who logs in.
target_make() {
    local t=$TARGET/iscsi/$IQN-$1/tpgt_1 portal
    number "$1" "$2" "$ARRAY" && echo 0 >"$t/attrib/authentication" &&
        echo 1 >"$t/attrib/generate_node_acls" &&
        echo 0 >"$t/attrib/demo_mode_write_protect" &&
        echo 1 >"$t/attrib/cache_dynamic_acls" || return 1
    for portal in "${PORTALS[@]}"; do
        mkdir -p "$t/np/$portal" || return 1
    done
    echo 1 >"$t/enable"
}

log_in() {
    local portal
    for portal in "${PORTALS[@]}"; do
        iscsiadm -m node -T "$IQN-$1" -p "$portal" --op new &&
            iscsiadm -m node -T "$IQN-$1" -p "$portal" --login || return 1
    done >/dev/null
}

san_up() {
    mkdir -p /var/target/pr /etc/target /etc/multipath /etc/iscsi \
        /run/lock/iscsi
    echo "InitiatorName=iqn.2026-11.test.lab:hosts" \
        >/etc/iscsi/initiatorname.iscsi
    cp /lab/tests/lab/machine/iscsid-recommended.conf /etc/iscsi/iscsid.conf
    load_modules array
    multipathd show daemon >/dev/null 2>&1 || multipathd >/dev/null
    disk_that_holds 64M && lun_make && other_make && target_make a 0 &&
        target_make b 1 && number a 7 "$OTHER" && iscsid &&
        log_in a && log_in b && within 30000 dm_active a 2 &&
        within 30000 dm_active b 2
}

# The next scenario finds a guest without it.
array_down() {
    lab_leave
    iscsiadm -m node --logout >/dev/null 2>&1
    killall iscsid 2>/dev/null
}
trap array_down EXIT

keys() {
    sed -n 's/.* Key: \(0x[0-9a-f]*\) .*/\1/p' \
        "$ARRAY/pr/res_pr_registered_i_pts"
}

# ---- a's paths -----------------------------------------------------------------

# disks HOST - below its map.
disks() {
    local dev
    dev=$(readlink -f "$(host_device "$1")")
    ls "/sys/block/${dev##*/}/slaves"
}

# paths_say STATE - what the SCSI layer thinks of them: what is under way stays so.
paths_say() {
    local disk
    for disk in $A_DISKS; do
        echo "$1" >"/sys/block/$disk/device/state"
    done
}

calm() {
    release_all
    paths_say running
    within 60000 array_ready
}

array_ready() {
    proxy_is b serving && route_is a local && paths_are a "good good" &&
        peers_serve a
}

# ---- rounds ----------------------------------------------------------------------

# a_holds - a condition: the reservation is a's, else it is taken from b.  LIO aborts
# a command only if the key that is preempted held the reservation when the command
# came (lun/disk/quirk.h).  Other arrays abort whatever came with that key, and it is one
# of these that a is to meet.
a_holds() {
    local disk key
    grep -q "$IQN-a" "$ARRAY/pr/res_pr_holder_tg_port" && return
    key=$(keys | grep -v "$(key_of a)" | head -n 1)
    for disk in $(disks b); do
        sg_persist --out --release --param-rk="$key" --prout-type=5 "/dev/$disk"
    done
    disk=/dev/${A_DISKS%%[[:space:]]*}
    sg_turs "$disk" # hears of the release
    sg_persist --out --reserve --param-rk="$(key_of a)" --prout-type=5 "$disk"
}

hung() {
    within 5000 a_holds || not_so "a cannot reserve" || return
    hold old at=medium "offset=$GHOST_AT" count=4096 max=1
    vm a write old 0 O
    caught old || return
    paths_say offline
    overtake a old && content a 0
}

commands_watch() {
    echo 0 >$TRACE/tracing_on && echo >$TRACE/trace &&
        echo 1 >$TRACE/events/scsi/scsi_dispatch_cmd_start/enable &&
        echo 1 >$TRACE/tracing_on
}

# sent CDB - how many of these have left since.
sent() {
    grep -c "raw=$1" $TRACE/trace
}

# ---- another volume ------------------------------------------------------------

lead_to() {
    local disk
    number a 0 "$1" || return
    for disk in /sys/class/scsi_device/*:0:0:7/device/block/*; do
        sg_turs "/dev/${disk##*/}"
    done
}

byte_at() {
    dd if="$1" bs=1 skip="$GHOST_AT" count=1 2>/dev/null | tr -d '\0'
}

another_volume() {
    lead_to "$OTHER" >/dev/null 2>&1
    within 5000 logged plugin-a-vm 'disk sd. is .* now, not '
    vm a write new 0 N
    answered a new 60000
}

[[ ${BASH_SOURCE[0]} == "$0" ]] || return 0 # another scenario wants only the array
lab_up
A_DISKS=$(disks a)
is "a has two paths" "$(wc -w <<<"$A_DISKS")" 2
programs abort
expect_corrupt "a write that hangs in the array" abort hung
programs ""
commands_watch
expect_clean "a write that hangs in the array" hung
echo 0 >$TRACE/tracing_on
check "PREEMPT AND ABORT has left each time" \
    test "$(sent "5f 05")" -ge "$GHOST_ROUNDS"
is "no PREEMPT without it has" "$(sent "5f 04")" 0

round another_volume
is "the LUN's number leads to another volume: a VM writes" "$GHOST_WHY" ""
is "its data is not on the other volume" "$(byte_at /run/lab/other)" ""
is "it is on its own" "$(byte_at /run/lab/disk)" N
lead_to "$ARRAY" >/dev/null 2>&1
check "a is local when the number leads to the LUN again" \
    within 60000 array_ready
lab_end
