#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: quick
# Which plugins the stop command of detour-hold.service ends, with real plugins and detourctl.
# tests/fault/deploy/shutdown-keeps-disks.sh has the real systemd.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../lib/lab.sh"
lab_enter_loopback
# shellcheck disable=SC2034 # the lab reads it
LAB_LUN_CONFIG="hosts = a"
lab_up

# hold SECONDS - what it prints while another unit takes this long to stop.  Its clock
# skips the waits, and it can neither see nor change anything outside the lab.
# shellcheck disable=SC2317,SC2329 # hold calls these
hold() (
    stop_s=$1
    SECONDS=0
    sleep() { SECONDS=$((SECONDS + 15)); }
    systemctl() {
        case $1 in
        is-system-running) echo stopping ;;
        list-jobs) ((SECONDS >= stop_s)) || echo "7 vm.mount stop running" ;;
        esac
    }
    detourctl() { ctl a "$@"; }
    grep() { [[ $2 == /detour- ]]; } # every plugin is in a unit of detour
    kill() { echo "kill $*"; }
    for program in find findmnt lsblk rm ss touch; do
        eval "$program() { :; }"
    done
    # shellcheck source=/dev/null
    . "$LAB_TOP/deploy/systemd/hold"
)

has_no_route() {
    [[ $(field plugin-a-vm .route.phase) != local ]]
}

has_waiting_request() {
    [[ $(ctl a queues | cut -d ' ' -f 2) == [1-9]* ]]
}

start_plugin a
is "an idle plugin keeps running" "$(hold 400 | grep kill)" ""

rm "$LAB_DIR/lun1"
check "the plugin loses its LUN" eventually has_no_route
qemu-io -f raw -c 'write 0 4k' "$(uri a)" &>/dev/null &
writer=$!
check "a write waits for a route" eventually has_waiting_request
is "its plugin keeps running during a short shutdown" "$(hold 120 | grep kill)" ""
is "but not during a long one" "$(hold 400 | grep kill | uniq)" "kill ${LAB_PID[plugin-a-vm]}"
kill "$writer"
lab_end
