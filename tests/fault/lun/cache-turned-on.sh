#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: kernel-hosts
# The array's volatile cache is turned on, and nobody rescans the LUN.
#
# Goal: flushes and FUA reach the array, although Linux discards them: at once after the
# array's announcement, a login or a restart, and within a minute without any of these.

LAB_BACKEND=kernel LAB_LUN_SIZE=64M
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$(dirname "$0")/../../array/san.sh"
LAB_HOSTS=(a) LAB_START_MS=60000

sees() { [[ $(field "$1" '(.luns[0] // .).lun_status.view.cache') == "$2" ]]; }
flushes() { array log | grep -Ec ' (35|91)[0-9a-f]{18}'; }
put() { echo "h.pwrite(b'\\x$1' * 4096, 7 * 4096, ${2-0})"; }

# is_durable BYTE STATEMENT - afterwards, block 7 would survive the loss of the cache.
is_durable() { [[ $(vm "$2") == ok && $(array durable 56) == "$1"* ]]; }

# A plugin never forgets a cache that it has seen.
turn_cache_on() {
    array set cached 1 off >/dev/null
    stop_plugin a
    start_plugin a
    within 60000 route_is a local || lab_failed "a is not local"
    eventually sees plugin-a-vm none || lab_failed "a still knows of a cache"
    nap 2000 # its paths are new, which costs one more reading
    array set cached 1 on >/dev/null
}

lab_up
array set cached 1 off >/dev/null
in_host a sh -c 'echo 1 | tee /sys/block/sd*/device/rescan >/dev/null
    dmsetup table mpatha | dmsetup reload mpatha && dmsetup resume mpatha'
start_proxy a
start_plugin a
check "the plugin finds no cache" eventually sees plugin-a-vm none
before=$(flushes)
is "so the array gets no flush" "$(vm "$(put 10); h.flush()") $(flushes)" "ok $before"

turn_cache_on
array rule name=slow op=mode hold=before >/dev/null
array attention 2a/01 >/dev/null
vm "$(put 11)" >/dev/null
check "an announcement has the mode page read" eventually array_holds slow 2
check "meanwhile a flush reaches the array" is_durable 12 "$(put 12); h.flush()"
array forget slow >/dev/null
array release >/dev/null
check "the plugin learns of the cache" within 10000 sees plugin-a-vm volatile
check "so does the proxy" within 10000 sees proxy-a volatile
check "a flush reaches the array" is_durable 13 "$(put 13); h.flush()"
check "so does FUA" is_durable 14 "$(put 14 nbd.CMD_FLAG_FUA)"
stop_plugin a
start_plugin a
check "so does the first flush of the next plugin" is_durable 15 "$(put 15); h.flush()"

turn_cache_on
array reboot 1 >/dev/null
check "a controller's reboot has it read too" within 30000 sees plugin-a-vm volatile

turn_cache_on
check "without any sign, it is read within a minute" within 75000 sees plugin-a-vm volatile
check "and a flush reaches the array" is_durable 16 "$(put 16); h.flush()"
is "Linux has never noticed" "$(in_host a cat /sys/block/dm-0/queue/write_cache)" "write through"
lab_end
