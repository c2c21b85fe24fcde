# SPDX-License-Identifier: BSD-3-Clause
# Memory that only the plugin can free: a host that has little writes much.
# shellcheck shell=bash
#
# Goal: through the page cache a file system on /dev/detour/NAME is given several
# times what the host has free, which may be unwritten almost to the last page.
# All of it arrives, and no process is killed for memory.  With the kernel's own
# limit of what is unwritten that holds also when the plugin is killed meanwhile:
# the next one needs memory before it can free any.
#
# The LUN is outside of the guest, whose memory it would take otherwise.

# shellcheck source=tests/lab/inside/guest.sh
. "$(dirname "$0")/guest.sh"
lab_enter "$@"
# shellcheck source=tests/lab/inside/disk.sh
. "$(dirname "$0")/disk.sh"
FREE_MIB=48
FILES=4
PIECES=10 # of 4 MiB, in each file

# unwritten PERCENT - of what memory is free or the page cache's.
unwritten() {
    echo "$1" >/proc/sys/vm/dirty_ratio
    echo $(($1 / 2)) >/proc/sys/vm/dirty_background_ratio
}

leave_memory() {
    umount -l /hog 2>/dev/null
    unwritten 20
    device_leave
}

available_mib() {
    awk '$1 == "MemAvailable:" { print int($2 / 1024) }' /proc/meminfo
}

# Nobody but the writers needs more from here on.
take_memory() {
    mkdir -p /hog && mount -t tmpfs -o size=100% hog /hog &&
        dd if=/dev/zero of=/hog/memory bs=1M \
            count=$(($(available_mib) - FREE_MIB))
}

content() {
    local i
    for ((i = 0; i < PIECES; i++)); do
        cat /run/lab/piece
    done
}

write_files() {
    local f pids=() failed=0 pid
    for ((f = 0; f < FILES; f++)); do
        content | dd of="$MNT/$f" bs=64k conv=fsync 2>/dev/null &
        pids+=($!)
    done
    for pid in "${pids[@]}"; do
        wait "$pid" || failed=1
    done
    return $failed
}

# files_arrived - read from the LUN, not from memory.
files_arrived() {
    local f
    umount "$MNT" && mount -t ext4 "$DEVICE" "$MNT" || return 1
    for ((f = 0; f < FILES; f++)); do
        content | cmp - "$MNT/$f" || return 1
    done
}

# PF_MEMALLOC_NOIO, which PR_SET_IO_FLUSHER sets, among a process' flags.
never_writes_for_memory() {
    (($(cut -d' ' -f9 "/proc/${LAB_PID[plugin-a-vm]}/stat") & 0x80000))
}

most_dirty_mib() {
    local most=0 now
    while [[ ! -e /run/lab/written ]]; do
        now=$(awk '$1 == "Dirty:" || $1 == "Writeback:" { n += $2 }
            END { print int(n / 1024) }' /proc/meminfo)
        ((now <= most)) || most=$now
        nap 100
    done
    echo "$most"
}

trap leave_memory EXIT
dd if=/dev/urandom of=/run/lab/piece bs=1M count=4 2>/dev/null ||
    lab_failed "nothing to write"
ulimit -l unlimited # as in the unit
own_disk /dev/vda
device_up
mounted "$DEVICE"
check "the plugin never waits for memory that only it can free" \
    never_writes_for_memory
check "its memory is locked" \
    grep -q 'VmLck:.* [1-9][0-9]* kB' "/proc/${LAB_PID[plugin-a-vm]}/status"
dmesg -c >/dev/null
unwritten 90
nap 1500 # detour-device reads that once a second
check "all memory but $FREE_MIB MiB is taken" take_memory

most_dirty_mib >/run/lab/most &
begin=$(now_ms)
check "$((FILES * PIECES * 4)) MiB are written" write_files
diag "$(($(now_ms) - begin)) ms"
: >/run/lab/written
wait $!
diag "up to $(cat /run/lab/most) MiB waited to be written"
check "all of it is on the LUN" files_arrived

unwritten 20 # the default
write_files &
writers=$!
nap 1000
kill_plugin a
nap 3000
start_plugin a
wait $writers
is "the plugin was killed meanwhile: all is written" $? 0
check "and is on the LUN" files_arrived
check "unmounted" umount "$MNT"
check "fsck finds nothing" e2fsck -fn "$DEVICE"
is "no trouble in the kernel's log: nobody was killed for memory" "$(trouble $DEVICE)" ""
lab_kill device-vmstore TERM
lab_end
