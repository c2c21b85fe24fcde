#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: namespaces
# The proxy of c restarts with a clock that is thirty years behind, and then ahead.
# Later c is off, while only a knows of a new LUN.
#
# Goal: c is not fenced for its clock.  Only the one that is ahead blocks a start, and the
# message names it.  The new LUN blocks no start on the old one.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$LAB_TOP/tests/array/san.sh"
[[ ! ${SANITIZE-} ]] || skip_all "a sanitizer's library must be loaded first"

# shift_clock YEARS
shift_clock() {
    stop_proxy c
    echo $(($1 * 365 * 86400)) >"$LAB_DIR/step"
    lab_start proxy-c c env "STEPPED_CLOCK=$LAB_DIR/step" "LD_PRELOAD=$BUILD/tests/tools/steppedclock.so" \
        "$BUILD/detour-proxy" --config "$LAB_DIR/c/detour.conf"
    eventually proxy_is c serving || lab_failed "c does not register"
}

lab_up
start_hosts
stop_plugin c
shift_clock -30
check "a clock that is behind blocks no start" ask_gone a --any --wait 20s

shift_clock 30
ask_gone a --any --wait 20s >"$LAB_DIR/log/start" 2>&1
is "with one that is ahead, a start waits" $? 1
is "and names the cause once" "$(grep -c 'peer c, .*TLS certificate.*clock' "$LAB_DIR/log/start")" 1
is "c is not fenced" "$(array preempts)" ''

power_off c
printf '\n[lun new]\ndevice = /dev/mapper/new\n' >>"$LAB_DIR/a/detour.conf"
check "a LUN that the peers lack blocks no start on another" ask_gone a --any --lun "$LAB_LUN" --wait 60s
lab_end
