#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# A redirected write meets a reservation conflict under every registration.
#
# Goal: that write fails once it has proved to be the cause, and no peer is
# fenced for it.
# Timeline: each conflict costs a peer a new login and registration.  The write
# pauses for 25 s in all.
# make fault only

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$(dirname "$0")/../array/san.sh"

fences() {
    echo $(($(field proxy-b '.luns[0].fences') + $(field proxy-c '.luns[0].fences')))
}

lab_up
start_hosts
black_hole a
expect_route a "redirected *" 10000
array rule op=write lba=8000 status=conflict >/dev/null
is "the write fails, and the next succeeds" \
    "$(vm "signal.alarm(180); $(writes 1 1000)" "$(writes 1 100)" | xargs)" "EIO ok"
check "it was tried at most 10 times" \
    test "$(array log | grep -c ' 8a0.0*1f40')" -le 10
is "no peer was fenced" "$(fences)" 0
lab_end
