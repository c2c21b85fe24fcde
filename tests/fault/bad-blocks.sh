#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# The array fails single requests: for bad blocks, block 0 among them, and trims.
#
# Goal: only those requests fail, local and redirected alike; a trim succeeds.
# That costs no failover and no fence.  Even when every read fails, writes go on.
# Timeline: none; probes meet block 0 within 250 ms.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$(dirname "$0")/../array/san.sh"
LAB_HOSTS=(a b)

# fail_alone WHERE
fail_alone() {
    local changes
    changes=$(field plugin-a-vm .route.changes)
    is "$1: a read of block 0 fails" "$(vm "h.pread(4096, 0)")" EIO
    is "$1: a write to a bad block fails" "$(vm "$(writes 1 1000)")" EIO
    is "$1: so does one that the array always aborts" \
        "$(vm "$(writes 1 2000)")" EIO
    is "$1: block 0 and others can be written" \
        "$(vm "$(writes 1 0)" "$(writes 1 100)" | xargs)" "ok ok"
    is "$1: a refused trim succeeds" "$(vm "h.trim(1 << 20, 1 << 20)")" ok
    is "$1: the route has not changed" \
        "$(field plugin-a-vm .route.changes)" "$changes"
}

paths_lost() {
    [[ $(field plugin-a-vm .lun_status.verdict.state) == lost ]]
}

lab_up
start_hosts
keys=$(array keys | sort)
# LIO's answer to any error of its disk: it may be the LUN's or the path's.
array rule op=read lba=0 sense=2/08/00 >/dev/null
array rule op=write lba=8000 sense=2/08/00 >/dev/null
array rule op=write lba=16000 sense=b/00/00 >/dev/null
array rule op=unmap sense=5/24/00 >/dev/null
fail_alone local
check "a is told to redirect" ctl a redirect disk b
expect_route a "redirected b" 5000
fail_alone redirected
check "a is told to return" ctl a return disk
expect_route a local 5000
is "no host was fenced" "$(array keys | sort)" "$keys"

array rule op=write lba=24000 status=conflict >/dev/null
is "a write that conflicts under every registration fails; the next succeeds" \
    "$(vm "signal.alarm(60); $(writes 1 3000)" "$(writes 1 100)" | xargs)" "EIO ok"

array rule op=read sense=2/08/00 >/dev/null
check "every probe fails" within 5000 paths_lost
is "a read gets its error, and a write still succeeds" \
    "$(vm "h.pread(4096, 4096)" "$(writes 7 7)" | xargs) $(on_lun 7)" "EIO ok 7"
lab_end
