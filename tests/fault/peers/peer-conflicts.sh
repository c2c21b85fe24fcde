#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: namespaces
# A redirected write meets a reservation conflict under every registration.
#
# Goal: that write fails once it has proved to be the cause, and no peer is
# fenced for it.  Writes that are in flight beside it do not fail.
# Timeline: each conflict costs a peer a new login and registration.  The write
# pauses for about 25 s in all.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$(dirname "$0")/../../array/san.sh"

fences() {
    echo $(($(field proxy-b '.luns[0].fences') + $(field proxy-c '.luns[0].fences')))
}

lab_up
start_hosts
black_hole a
expect_route a "redirected *"
array rule op=write lba=8000 status=conflict >/dev/null
is "the write fails, and the next succeeds" \
    "$(vm "signal.alarm(180); $(writes 1 1000)" "$(writes 1 100)" | xargs)" "EIO ok"
check "it was tried at most 10 times" \
    test "$(array log | grep -c ' 8a0.0*1f40')" -le 10
is "no peer was fenced" "$(fences)" 0

array rule op=write lba=1600 hold=before for=200 >/dev/null
vm "import os; signal.alarm(200)
while not os.path.exists('$LAB_DIR/done'): $(writes 2 200)" >"$LAB_DIR/said" &
other=$!
is "it fails again beside another VM's slow writes" \
    "$(vm "signal.alarm(180); $(writes 1 1000)")" EIO
: >"$LAB_DIR/done"
wait "$other"
is "which all succeed" "$(<"$LAB_DIR/said")" ok
lab_end
