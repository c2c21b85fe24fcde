# SPDX-License-Identifier: BSD-3-Clause
# Large and interrupted writes to /dev/detour/NAME, as QEMU issues them.
# shellcheck shell=bash
#
# Goal: with aio=io_uring and aio=native the kernel keeps its connection to the
# plugin, and the data is right, also when the plugin is killed.  A write that a
# signal interrupts survives the death of the plugin.  Zeroing is offloaded.

# shellcheck source=tests/lab/inside/guest.sh
. "$(dirname "$0")/guest.sh"
lab_enter "$@"
# shellcheck source=tests/lab/inside/disk.sh
. "$(dirname "$0")/disk.sh"

# qemu_writes AIO ROUNDS PATTERN - 16 writes of 512 KiB in flight; the last round
# is read back.
qemu_writes() {
    local round i commands=() out
    for ((round = $2 - 1; round >= 0; round--)); do
        for ((i = 0; i < 16; i++)); do
            commands+=(-c "aio_write -q -P $(($3 + round)) $((i * 512))k 512k")
        done
        commands+=(-c aio_flush)
    done
    out=$(qemu-io -n -i "$1" -f raw "${commands[@]}" -c "read -q -P $3 0 8M" \
        "$DEVICE" 2>&1) && [[ ! $out ]] && return
    echo "$out"
    return 1
}

in_flight() {
    local writes
    read -r _ writes <"$sys/inflight" && ((writes > 0))
}

# On Linux 6.12 these writers hang if the socket buffer can fill up.
interrupted_writes() {
    local i writers=() status=0
    for i in {0..11}; do
        dd if=/dev/zero of="$DEVICE" bs=512k seek=$((i * 4)) count=16 oflag=direct status=none &
        writers+=($!)
    done
    for i in {1..400}; do
        kill -STOP "${writers[@]}"
        kill -CONT "${writers[@]}"
        nap 1
    done 2>/dev/null
    for i in "${writers[@]}"; do
        wait "$i" || status=1
    done
    return $status
}

# restart_under PID - the stopped plugin is replaced while PID waits for a write.
restart_under() {
    kill_plugin a
    nap 2000
    start_plugin a
    wait "$1"
}

trap device_leave EXIT
own_disk /dev/vda
device_up
sys=/sys/block/$(basename "$(readlink -f "$DEVICE")")
dmesg -c >/dev/null

[[ $LAB_DRIVER/$LAB_SOCKET != nbd/both ]] ||
    is "the kernel is connected to the plugin's own socket" \
        "$(grep -c 'vm\.fast$' /proc/net/unix)" 2
check "QEMU writes with aio=io_uring" qemu_writes io_uring 4 10
check "QEMU writes with aio=native" qemu_writes native 1 20
check "signals interrupt large writes" interrupted_writes
is "the kernel has kept its connection" \
    "$(dmesg | grep -E 'nbd.*(failed|Dead connection|reconnected|reply)')" ""
check "a full queue takes at most 32 MiB" \
    test "$(<"$sys/queue/max_sectors_kb")" -le 256

pattern=30
for aio in io_uring native; do
    kill -STOP "${LAB_PID[plugin-a-vm]}"
    qemu_writes $aio 1 $((pattern++)) >"$LAB_DIR/log/qemu-$aio" &
    writer=$!
    within 10000 in_flight
    restart_under $writer
    is "aio=$aio: no error when the plugin is killed" $? 0
done

# The signals interrupt the kernel if it is still sending the request.
kill -STOP "${LAB_PID[plugin-a-vm]}"
dd if=/dev/urandom of=/run/lab/data bs=512k count=1 2>/dev/null
dd if=/run/lab/data of="$DEVICE" bs=512k oflag=direct 2>"$LAB_DIR/log/dd" &
writer=$!
within 10000 in_flight
kill -STOP $writer
nap 200
kill -CONT $writer
restart_under $writer
is "an interrupted write survives the plugin's death" $? 0
check "and is on the LUN" sh -c \
    'dd if=/dev/vda bs=512k count=1 iflag=direct | cmp - /run/lab/data'

if [[ $LAB_DRIVER == ublk ]] || kernel_is_at_least 6.12; then
    check "the device offers WRITE ZEROES" \
        test "$(<"$sys/queue/write_zeroes_max_bytes")" -gt 0
    check "a zeroed range reads as zeroes, and its neighbours are intact" \
        qemu-io -n -f raw -c "write -P 5 0 3M" -c "write -z -u -n 1M 1M" \
        -c "read -P 5 0 1M" -c "read -P 0 1M 1M" -c "read -P 5 2M 1M" "$DEVICE"
fi
is "no error in the kernel's log" "$(trouble "$DEVICE")" ""
lab_kill device-vmstore TERM
lab_end
