#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: kernel-hosts
# The array loses its volatile cache, and tells one of several VMs on a host.
#
# Goal: no other VM's flush succeeds.  On the block device it waits for an administrator,
# also through a restart, and with a plugin of its own it fails.  A full pool, a lost path
# and a device without unflushed writes hold nothing.
# With KERNEL_UBLK=1 it is a ublk device.

LAB_BACKEND=kernel LAB_SOCKET=both LAB_LUN_SIZE=64M
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$(dirname "$0")/../../array/san.sh"
LAB_HOSTS=(a) LAB_START_MS=60000
device=/dev/detour/$LAB_LUN driver=nbd
[[ ! ${KERNEL_UBLK-} ]] || driver=ublk

admin() { in_host a "$BUILD/detourctl" --config "$LAB_DIR/a/detour.conf" "$@"; }
write() { in_host a dd if=/dev/zero "of=$device" bs=4k count=1 conv=nocreat oflag=direct status=none; }
flush() { in_host a timeout 20 sync --data "$device"; }
suspended() { field plugin-a-vm .flushes_suspended; }
fail_next_flush() { array rule op=35 count=1 "sense=$1" >/dev/null; }
not() { ! "$@"; }

# waits NAME - another VM's flush does not end, until resumes NAME.
waits() {
    lab_start "$1" a sh -c "sync --data $device; echo result \$?; exec sleep 900"
    check "$1: the next flush waits" not within 4000 logged "$1" result
}

resumes() {
    check "$1: confirm-loss succeeds" admin confirm-loss "$LAB_LUN"
    check "$1: and so does the flush" eventually logged "$1" 'result 0'
}

lab_up
start_proxy a
start_plugin a
start_plugin a other
lab_start device-a a "$BUILD/detour-device" --config "$LAB_DIR/a/detour.conf" \
    --driver $driver --socket "$(socket a)" "$LAB_LUN"
within 60000 in_host a test -b "$device" || lab_failed "no device"
lab_start user a sh -c "exec 3<$device; exec sleep 900"

fail_next_flush 3/11/00
check "without unflushed writes, a flush fails" not flush
check "and the next one succeeds" flush

write
fail_next_flush 7/27/07
check "a full pool fails a flush" not flush
check "and the next one succeeds" flush

write
array reboot 1 >/dev/null
array attention 29/01 >/dev/null
check "a controller's reboot holds no flush" flush

is "the plugin without unflushed writes has no error" "$(VM_CLIENT=other vm "h.flush()")" ok
write
is "it gets a write" "$(VM_CLIENT=other vm "$(writes 66 9)")" ok
array lose cache >/dev/null
fail_next_flush 3/11/00
check "after a loss, the first flush fails" not flush
is "so does the other plugin's, once" "$(VM_CLIENT=other vm "h.flush()" "h.flush()" | xargs)" "EIO ok"
waits loss
check_fails "status names the remedy" "detourctl +confirm-loss" admin status
check_fails "for the VMs of all hosts" "VMs on all hosts" admin --json status
check "writes go on" write
kill_plugin a
start_plugin a
is "the next plugin is suspended too" "$(suspended)" true
check "and holds the flush" not within 6000 logged loss 'result 0'
resumes loss

write
fail_next_flush 3/11/00
is "the array tells the other plugin" "$(VM_CLIENT=other vm "h.flush()")" EIO
check "the device's first flush fails" not flush
check "a reload succeeds" eventually admin --client vm reload "$LAB_LUN"
waits other
resumes other
is "the route has never changed" "$(route_of a)" local
lab_end
