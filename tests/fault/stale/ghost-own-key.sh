#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: kernel-hosts idle
# The array holds a write of host a on a path that stays dead.  No peer serves,
# so a goes on over its other path: first after its kernel has failed the write,
# and then after a power loss.
#
# Goal: a fences its old key before it writes again, without a LUN RESET.
# Timeline: a host boots in 15 s; the kernel gives a write up after 5 s.

LAB_BACKEND=kernel
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$(dirname "$0")/../../array/san.sh"
LAB_HOSTS=(a b)

paths_failed() {
    (($(in_host a dmsetup status mpatha | grep -Eo ':[0-9]+ F ' | wc -l) == $1))
}

kernel_gave_up() {
    paths_failed 2 && [[ $(in_host a cat /sys/block/dm-0/inflight) == *" 0" ]]
}

# A write shows a path that lacks it.
both_paths_have_the_key() {
    paths_failed 0 && vm "$(writes 1 1)" >/dev/null &&
        (($(array keys | grep -c "^$(field plugin-a-vm .lun_status.registration.key)") == 2))
}

# hold BLOCK - the VM writes 1 there until port 1 holds a write, and then 2.
hold() {
    eventually both_paths_have_the_key || lab_failed "a lacks a path or its key"
    array rule "name=old$1" 'initiator=*:a' op=write "lba=$(($1 * 8))" port=1 \
        count=1 hold=before >/dev/null
    vm "signal.alarm(180); import os
while not os.path.exists('$LAB_DIR/held$1'): $(writes 1 "$1")" "$(writes 2 "$1")" \
        >"$LAB_DIR/said" 2>&1 &
    writer=$!
    check "a write hangs in the array" eventually array_holds "old$1" 1
    touch "$LAB_DIR/held$1"
}

# outage BLOCK
outage() {
    hold "$1"
    black_hole a
    check "the kernel fails that write" eventually kernel_gave_up
    heal_path a 2
    wait "$writer"
    is "the writes succeed" "$(xargs <"$LAB_DIR/said")" "ok ok"
    array release >/dev/null
    heal_path a 1
}

# Path 1 gets an ISID that the next boot will not reuse, so no login ends it.
new_session() {
    local key
    eventually both_paths_have_the_key
    key=$(field plugin-a-vm .lun_status.registration.key)
    in_host a sh -c "for step in -u -l; do
            iscsiadm -m node -p $(address san san1) \$step
        done
        for host in /sys/class/scsi_host/*; do echo 0 0 1 >\$host/scan; done" >/dev/null
    eventually writes_with_new_key "$key" || lab_failed "the new session gets no key"
}

writes_with_new_key() {
    vm "$(writes 1 1)" >/dev/null
    [[ $(field plugin-a-vm .lun_status.registration.key) != "$1" ]]
}

lab_up
start_hosts
stop_proxy b >/dev/null
outage 7
is "the newer data stays" "$(on_lun 7)" 2

stop_plugin a >/dev/null
DETOUR_LEAVE_OUT=own-key BUILD=$BUILD/rules start_plugin a
outage 8
is "without the rule, the old data ends on top" "$(on_lun 8)" 1

new_session
hold 9
power_off a 2>/dev/null
power_on a
check "the array still holds the write" array_holds old9 1
start_proxy a
check "after a power loss, the proxy alone starts" eventually proxy_is a serving
check "and has ended the plugin's write" array_holds old9 0
is "no LUN RESET was needed" "$(array log | grep -c 'task done')" 0
lab_end
