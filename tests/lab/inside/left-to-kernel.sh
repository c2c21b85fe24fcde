# SPDX-License-Identifier: BSD-3-Clause
# detourctl settled, of writes that only the kernel knows.
# shellcheck shell=bash
#
# Goal: no yes while a write to /dev/detour/NAME waits where no plugin sees it; and
# a yes, without a second question, once it is on the LUN.
#
# Timeline: detour-device and the plugin die, a write follows, and only the plugin
# comes back; later detour-device does.  Then a second plugin of the LUN, with a
# device of its own, is stopped.

# shellcheck source=tests/lab/inside/guest.sh
. "$(dirname "$0")/guest.sh"
lab_enter "$@"
# shellcheck source=tests/lab/inside/disk.sh
. "$(dirname "$0")/disk.sh"
LAB_LUN=vmstore

# settled [OPTION...] - its words, and its exit status.
settled() {
    "$BUILD/detourctl" --config "$LAB_DIR/a/detour.conf" "$@" settled vmstore 2>&1 |
        sed -n 's/: not settled.*//p' | tr '\n' ' '
    echo "${PIPESTATUS[0]}"
}

# write DEVICE CHAR - nobody waits.
write() {
    printf %s "$2" | dd "of=$1" bs=4k seek=1 conv=sync,fsync 2>/dev/null &
}

on_lun() {
    dd if=/dev/ram0 bs=4k skip=1 count=1 iflag=direct 2>/dev/null | head -c 1 | tr "\0" .
}

leave() {
    "$DEVICE_PROGRAM" --end vm7 >/dev/null 2>&1
    device_leave
}

# In memory: the guest's clock runs ahead while it waits for a virtio disk, and a
# yes takes 512 reads within its wait.
insmod /modules/brd.ko rd_nr=1 rd_size=65536 || lab_failed "no disk"
own_disk /dev/ram0
trap leave EXIT
device_up
scheduler=/sys/block/$(basename "$(readlink -f $DEVICE)")/queue/scheduler
[[ $LAB_DRIVER == nbd ]] && usual=mq-deadline || usual=none
check "its scheduler is $usual" within 5000 grep -F "[$usual]" "$scheduler"
is "all is quiet: yes" "$(settled --wait 30s)" 0
echo bfq >"$scheduler"
is "with another one nobody can tell: no" "$(settled)" "$DEVICE 1"
echo "$usual" >"$scheduler"

lab_kill device-vmstore KILL
kill_plugin a
write $DEVICE A
start_plugin a
is "the plugin is back, without the device: no" "$(settled)" "$DEVICE 1"
check "the write is still to come" test "$(on_lun)" != A
kill_plugin a
start_plugin a
device_start vmstore "$(socket a)"
is "a plugin that has just begun is waited for" "$(settled --wait 30s)" 0
is "the write has come by then" "$(on_lun)" A

# The plugin dies with a write when the question is 2 s old, and detour-device too.
settled --wait 10s >"$LAB_DIR/answer" &
question=$!
nap 2000
lab_kill device-vmstore KILL
kill -STOP "${LAB_PID[plugin-a-vm]}"
write $DEVICE C
check "a write is with the plugin" within 5000 grep ' 1$' "${scheduler%/queue/*}/inflight"
kill_plugin a
start_plugin a
wait $question
is "a first answer of the device is not enough" "$(<"$LAB_DIR/answer")" "$DEVICE 1"
device_start vmstore "$(socket a)"
is "what the kernel sends again is waited for" "$(settled --wait 30s; on_lun)" $'0\nC'

start_plugin a vm7
device_start vm7 "$(socket a vm7)"
check "a second device" within 20000 device_is /dev/detour/vm7
# While the first plugin keeps the question open, the second one goes without a trace.
kill -STOP "${LAB_PID[plugin-a-vm]}"
settled --wait 30s >"$LAB_DIR/answer" &
question=$!
nap 10000
lab_kill plugin-a-vm7 TERM
rm -f "$LAB_RUN"/a/plugin-vmstore-vm7.sock
write /dev/detour/vm7 B
kill -CONT "${LAB_PID[plugin-a-vm]}"
wait $question
is "a device's yes ends with its plugin" "$(<"$LAB_DIR/answer")" "/dev/detour/vm7 1"
# The default wait leaves 3 s for the 512 reads of the healthy device.
is "its plugin is stopped: no" "$(settled --wait 20s)" "/dev/detour/vm7 1"
is "it may be any client's" "$(settled --client vm --wait 20s)" "/dev/detour/vm7 1"
: >"$LAB_RUN"/a/plugin-vmstore-vm7.sock
is "until it is known as another one's" "$(settled --client vm --wait 30s)" 0
rm "$LAB_RUN"/a/plugin-vmstore-vm7.sock
start_plugin a vm7
is "it runs again: yes" "$(settled --wait 30s)" 0
is "its write has come by then" "$(on_lun)" B
lab_end
