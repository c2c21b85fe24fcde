#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: namespaces
# A job sends more trims and zeroes than a path or a proxy takes at once, and the
# array completes none of them.  It also runs with LAB_BACKEND=kernel.
#
# Goal: another VM goes on, locally and redirected.  Afterwards the job completes.

LAB_LUN_SIZE=1G
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$(dirname "$0")/../../array/san.sh"
LAB_HOSTS=(a b)

job_hangs() {
    [[ -e $LAB_DIR/sent ]] && (($(array held) > 0))
}

# beside_a_job ROUTE
beside_a_job() {
    local job changes
    expect_route a "$1"
    changes=$(field plugin-a-vm .route.changes)
    rm -f "$LAB_DIR/sent"
    array rule op=same do=no status=good hold=before name=job >/dev/null
    array rule op=unmap do=no status=good hold=before name=job optional=yes >/dev/null
    vm "signal.alarm(90)
sent = [(h.aio_zero if i % 2 else h.aio_trim)(256 << 10, i << 20) for i in range(1, 601)]
open('$LAB_DIR/sent', 'w').close()
while h.aio_in_flight(): h.poll(-1)
for cookie in sent: h.aio_command_completed(cookie)" >"$LAB_DIR/said" &
    job=$!
    check "$1: the job hangs" eventually job_hangs
    is "$1: another VM writes, flushes and reads" \
        "$(vm "for _ in range(20): $(writes 1 1); h.flush(); h.pread(4096, 0)")" ok
    array forget job >/dev/null
    array release >/dev/null
    wait "$job"
    is "$1: the job completes without a route change" \
        "$(<"$LAB_DIR/said") $(field plugin-a-vm .route.changes)" "ok $changes"
}

lab_up
start_hosts
beside_a_job local
ctl a redirect disk >/dev/null
beside_a_job "redirected b"
lab_end
