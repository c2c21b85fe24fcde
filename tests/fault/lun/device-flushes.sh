#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: kernel-hosts lvm
# /dev/detour/NAME is created for a LUN without a cache, so Linux drops its flushes.  A
# logical volume is activated on it.  Then the array gets a cache.
#
# Goal: once a host knows of that cache, the volume's writes survive its loss, also
# while a process crashes or the route changes.  A failed flush reaches the volume.  The
# mark "write through" goes only with the volume, which has a copy of it on Linux 6.1.
# With KERNEL_UBLK=1 it is a ublk device, unless DRIVER=nbd.

LAB_BACKEND=kernel LAB_SOCKET=both LAB_LUN_SIZE=64M
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
# shellcheck source=tests/lib/release.sh
. "$LAB_LIB/release.sh"
release_needed
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$(dirname "$0")/../../array/san.sh"
LAB_HOSTS=(a b) LAB_START_MS=60000
LAB_LUN_CONFIG=$(printf '%s\n' failback_after=1s switch_limit=0 slow_factor=0 probe_timeout=20s \
    io_timeout=30s link_timeout=20s open_timeout=40s)
device=/dev/detour/$LAB_LUN volume=/dev/mapper/san-vm driver=nbd
[[ ! ${KERNEL_UBLK-} ]] || driver=${DRIVER:-ublk}
FIRST=256 block=0 # of 4 KiB: the volume's on the LUN; the last one written

lvm() {
    in_host a lvm "$1" --devices "$device" "${@:2}" \
        --config 'backup { backup=0 archive=0 } activation { udev_sync=0 udev_rules=0 }' >&2
}
admin() { in_host a "$BUILD/detourctl" --config "$LAB_DIR/a/detour.conf" "$@"; }
not() { ! "$@"; }
sees() { [[ $(field "$1" '(.luns[0] // .).lun_status.view.cache') == "$2" ]]; }
flag() { echo "/sys/dev/block/$(in_host a stat -Lc %Hr:%Lr "$1")/queue/write_cache"; }
mode() { in_host a cat "$(flag "$1")"; }
is_unmarked() { [[ $(mode $device) == "write back" ]]; }
redirect() { ctl a redirect "$LAB_LUN" b && route_is a "redirected b"; }

start_device() {
    lab_start device-a a "$BUILD/detour-device" --config "$LAB_DIR/a/detour.conf" \
        --driver "$driver" --socket "$(socket a)" "$LAB_LUN"
    within 60000 in_host a test -b "$device" || lab_failed "no device"
}

rescan() {
    in_host "$1" sh -c 'echo 1 | tee /sys/block/sd*/device/rescan >/dev/null
        dmsetup table mpatha | dmsetup reload mpatha && dmsetup resume mpatha'
}

# write_to BLOCK, commit_to BLOCK - a command that writes it, and one that also flushes.
write_to() { echo "echo A | dd of=$volume bs=4k seek=$1 conv=sync,nocreat oflag=direct status=none"; }
commit_to() { echo "$(write_to "$1") conv=fdatasync"; }
commit() { in_host a sh -c "$(commit_to $block)"; }
# check_commit NAME [not] - to a new block.
check_commit() {
    block=$((block + 1))
    check "$@" commit
}
lba() { echo $(((FIRST + $1) * 8)); }
is_durable() { [[ $(array durable "$(lba "${1-$block}")") == 41* ]]; }

# survives EVENT - the last write does.
survives() {
    array lose cache >/dev/null
    is "$1 survives the loss of the cache" "$(on_lun $((FIRST + block)))" 65
}

# A program never forgets a cache that it has seen.
restart_without_cache() {
    array set cached 1 off >/dev/null
    rescan a && rescan b
    stop_plugin a && stop_proxy b
    start_proxy b && start_plugin a
    within 60000 route_is a local || lab_failed "a is not local"
    eventually sees plugin-a-vm none || lab_failed "a still knows of a cache"
}

# As on plain multipath, nobody can know of this cache yet.
commit_to_unknown_cache() {
    restart_without_cache
    block=$((block + 1))
    commit || lab_failed "no write"
    nap 2000 # its paths are new, which costs one more reading
    array set cached 1 on >/dev/null
    block=$((block + 1))
    commit || lab_failed "no write"
    ! is_durable $block || lab_failed "the write is not in the cache"
}

announce() {
    array attention 2a/01 >/dev/null
    in_host a dd if=$device of=/dev/null bs=4k count=1 iflag=direct status=none
    within 30000 sees plugin-a-vm volatile || lab_failed "a does not learn of the cache"
}

# commit_in_background NAME
commit_in_background() {
    block=$((block + 1))
    lab_start "$1" a sh -c "$(commit_to $block); echo result \$?; exec sleep 900"
}

end_device() {
    lvm vgchange -an san
    lab_kill device-a KILL
    in_host a "$BUILD/detour-device" --socket "$(socket a)" --end "$LAB_LUN"
    eventually in_host a test ! -e $device || lab_failed "the device stays"
}

lab_up
start_hosts
restart_without_cache
start_device
is "without a cache, the device drops flushes" "$(mode $device)" "write through"
{ lvm vgcreate san $device && lvm lvcreate -L 8M -Z n -n vm san; } || lab_failed "no volume"
in_host a udevadm settle
if [[ $(in_host a uname -r) == 6.1.* ]]; then
    is "the volume has a copy of the mark" "$(mode $volume)" "write through"
fi

commit_to_unknown_cache
lab_kill device-a KILL
announce
check "the host learns of the cache: an older write is flushed" eventually is_durable
check_commit "a new commit succeeds without detour-device"
survives "the new commit"
start_device

commit_to_unknown_cache
array rule name=slow op=write "lba=$(lba $((block + 1)))" count=1 hold=before >/dev/null
commit_in_background slow
eventually array_holds slow 1 || lab_failed "the write is not held"
# A unit attention would block the path of that write, and a rescan would wait for it.
in_host a sh -c 'grep -l " 0$" /sys/block/sd*/inflight | sed s,inflight,device/rescan, |
    xargs -I{} sh -c "echo 1 >{}"'
eventually is_durable $((block - 1)) || lab_failed "the older write is not flushed"
array release >/dev/null
check "a write that was in flight succeeds" eventually logged slow 'result 0'
survives "the write in flight"

commit_to_unknown_cache
rescan b
check "only the peer knows of the cache" eventually sees proxy-b volatile
check "a is redirected" eventually redirect
check_commit "a commit succeeds there"
survives "the redirected commit"
check "a has not learnt of the cache" sees plugin-a-vm none
ctl a return "$LAB_LUN" >/dev/null

commit_to_unknown_cache
lab_kill device-a KILL
kill_plugin a
rescan a
start_plugin a
start_device
check "both processes were down: their successors flush an older write" within 30000 is_durable
check_commit "a new commit succeeds"
survives "the successor's commit"
check "check reports the slow writes" grep -q 'bypasses that cache' <(admin check)

array rule op=35 count=1 sense=3/11/00 >/dev/null
is "another client's flush fails" "$(vm "h.flush()")" EIO
check_commit "so does the volume's next commit" not
check_commit "but not the one after"

commit_to_unknown_cache
array lose cache >/dev/null
array rule op=35 count=1 sense=3/11/00 >/dev/null
announce
eventually logged plugin-a-vm confirm-loss || lab_failed "the plugin's flush has not failed"
check_commit "older writes are lost: the next commit fails" not
commit_in_background held
check "another VM's commit waits" not within 4000 logged held result
admin confirm-loss "$LAB_LUN" >/dev/null
check "until the loss is confirmed" eventually logged held 'result 0'

# A change of a setting holds the lock of the mark until a plugin completes the write.
kill_plugin a
commit_in_background waiting
nap 1000
lab_start tuner a sh -c "echo 100 >$(dirname "$(flag $device)")/nr_requests; exec sleep 900"
nap 1000
start_plugin a
check "a locked queue does not keep the next plugin out" within 30000 logged waiting 'result 0'

commit_to_unknown_cache
lab_kill device-a KILL
start_device
announce
eventually logged plugin-a-vm 'until that device is unused' || lab_failed "the plugin asks for nothing"
check "the mark stays under an active volume" not within 4000 is_unmarked
in_host a sync --data $device
check_commit "a commit succeeds"
survives "the commit of that volume"
lvm vgchange -an san
check "the mark goes once the volume is inactive" within 60000 is_unmarked
eventually logged device-a 'sends flushes now' || lab_failed "detour-device does not finish"
lvm vgchange -ay san
check_commit "its first commit succeeds"
block=$((block + 1))
check "a write succeeds" in_host a sh -c "$(write_to $block)"
check "it now uses the cache" not is_durable
check_commit "a commit succeeds"
survives "the commit without the mark"

end_device
restart_without_cache
start_device
is "a new device has the mark again" "$(mode $device)" "write through"
if [[ $driver == nbd ]]; then
    setting=$(flag $device)
    end_device
    is "the next user of its number does not inherit the mark" "$(in_host a cat "$setting")" "write back"
    start_device
fi
lvm vgchange -ay san
lab_kill device-a KILL
kill_plugin a
BUILD=$RELEASE_TREE/build start_plugin a
BUILD=$RELEASE_TREE/build start_device
array set cached 1 on >/dev/null
rescan a
check_commit "after a rollback, a commit succeeds"
survives "the last release's commit"

in_host a sh -c "echo write through >$(flag $device)"
end_device
kill_plugin a
start_plugin a
start_device
is "a new device for a LUN with a cache sends flushes" "$(mode $device)" "write back"
lab_end
