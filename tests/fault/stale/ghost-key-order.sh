#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: kernel-hosts
# A process that has just started knows nothing of an abort that is still waiting.
#
# Goal: it takes no missing key for a fence, neither a peer's nor its own host's.

LAB_BACKEND=kernel
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$LAB_TOP/tests/array/san.sh"
# shellcheck source=tests/lib/slow-aborts.sh
. "$LAB_LIB/slow-aborts.sh"

# restarted_client BUILD - with one cable, a has no more registrations than b will have.
restarted_client() {
    cut_path a 1
    await "a loses a path" paths_failed a 1
    array lose keys "$(field plugin-a-vm .lun_status.registration.key)" >/dev/null
    await "a registers its other path" has_one_registration
    peer_aborts_own_key a b runs a "$1"
}

has_one_registration() {
    (($(array keys | grep -Ec "^(0x)?de70.{3}00$(host_number a)") == 1))
}

lab_up
array set tas on >/dev/null
start_hosts

restarted_client "$BUILD"
newer_data_stays "a restarted client fences its peer"

recover
DETOUR_LEAVE_OUT=key-order runs b "$BUILD/rules"
recover
DETOUR_LEAVE_OUT=key-order restarted_client "$BUILD/rules"
is "without the rule, the old data ends on top" "$(on_lun "$BLOCK")" 1

recover
runs a "$BUILD"
runs b "$BUILD"
recover
hold_write a a
power_off a 2>/dev/null
array retire '*:a' >/dev/null
power_on a
slow_abort a runs a "$BUILD" proxy
runs a "$BUILD" plugin
overwrite a
newer_data_stays "a host boots, and the array keeps its old sessions"

recover
hold_write a a
lose_san b a
slow_abort a heal_path a "$OTHER_PORT"
power_off a 2>/dev/null
# shellcheck disable=SC2317 # called by kernel_boot
kernel_adjust() { echo "PORTALS=$(address san "san$OTHER_PORT")" >>"$2/settings"; }
power_on a
runs a "$BUILD"
overwrite a
newer_data_stays "a host boots without its dead path, during its own abort"

lab_end
