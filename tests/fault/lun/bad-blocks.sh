#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: namespaces
# The array fails single requests: for bad blocks, block 0 among them, and trims.
#
# Goal: only those requests fail or wait, local and redirected alike; a trim
# succeeds.  That costs no failover and no fence.  Even when every read fails,
# writes go on.
# Timeline: none; probes meet block 0 within 250 ms.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$(dirname "$0")/../../array/san.sh"
LAB_HOSTS=(a b)

# fail_alone WHERE COMMAND ROUTE - COMMAND changes the route while writes wait.
fail_alone() {
    local changes block waiters
    changes=$(field plugin-a-vm .route.changes)
    is "$1: a read of block 0 fails" "$(vm "h.pread(4096, 0)")" EIO
    is "$1: a write to a bad block fails" "$(vm "$(writes 1 1000)")" EIO
    array rule name=passing op=write lba=16000 sense=b/00/00 >/dev/null
    array rule name=passing op=write lba=16008 sense=2/08/00 >/dev/null
    array rule name=passing op=write lba=16016 status=busy >/dev/null
    waiters=()
    for block in 2000 2001 2002; do
        vm "signal.alarm(60); $(writes 1 "$block")" >"$LAB_DIR/said$block" &
        waiters+=($!)
    done
    check "$1: writes without a final answer are sent again and again" \
        within 30000 was_sent_often "$(array log | wc -l)"
    is "$1: block 0 and others can be written" \
        "$(vm "$(writes 1 0)" "$(writes 1 100)" | xargs)" "ok ok"
    is "$1: a refused trim succeeds" "$(vm "h.trim(1 << 20, 1 << 20)")" ok
    is "$1: the route has not changed" \
        "$(field plugin-a-vm .route.changes)" "$changes"
    check "$1: a is told to $2" ctl a "$2" disk
    expect_route a "$3"
    array forget passing >/dev/null
    wait "${waiters[@]}"
    is "$1: the waiting writes succeed in the end" \
        "$(cat "$LAB_DIR"/said200? | xargs)" "ok ok ok"
}

# was_sent_often SINCE - in the array's log, after that line.
was_sent_often() {
    (($(array log | tail -n "+$1" | grep -c ' 8a0.0*3e80') > 24))
}

lab_up
start_hosts
keys=$(array keys | sort)
array rule op=read lba=0 sense=3/11/00 >/dev/null
array rule op=write lba=8000 sense=4/44/00 >/dev/null
array rule op=unmap sense=5/24/00 >/dev/null
fail_alone local redirect "redirected b"
fail_alone redirected return local
is "no host was fenced" "$(array keys | sort)" "$keys"

array rule op=read sense=2/08/00 >/dev/null
is "while every read fails, a write still succeeds" \
    "$(vm "$(writes 7 7)") $(on_lun 7)" "ok 7"
lab_end
