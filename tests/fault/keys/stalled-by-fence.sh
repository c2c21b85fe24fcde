#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: namespaces
# A peer's reads stall while it fences, as its own LUN RESET can make them.
#
# Goal: it admits the host all the same.  After a refusal the next attempt finds no
# key to preempt, and may reset the LUN again.
# Timeline: a loses its paths with a write in flight; b's PREEMPT waits until b's
# probes have timed out; a is redirected through b while they still do.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$(dirname "$0")/../../array/san.sh"

holds() {
    (($(array held "$1") > 0))
}

lab_up
start_hosts
stop proxy-c
array rule name=fence op=pr-out sa=5 hold=before >/dev/null
array rule name=stuck 'initiator=*:a' op=write hold=before >/dev/null
vm "$(writes 1 1)" >"$LAB_DIR/said" &
writer=$!
eventually holds stuck || lab_failed "a does not write"
black_hole a
eventually holds fence || lab_failed "b does not fence"
array rule name=reads 'initiator=*:b' op=read hold=before >/dev/null
eventually proxy_is b waiting || lab_failed "b does not stall"
array release fence >/dev/null
array forget fence >/dev/null
expect_route a "redirected b"
array release reads >/dev/null
array forget reads >/dev/null
wait "$writer"
is "the write completes" "$(<"$LAB_DIR/said")" ok
lab_end
