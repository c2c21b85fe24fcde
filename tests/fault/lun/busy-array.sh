#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: kernel-hosts
# A VM on host a fills its disks' queues with writes that are slow on any host.
#
# Goal: writes of 2.5 s cause no failover, neither locally nor at a peer.  Writes of 7 s
# look like silence and cause one, but the next ones do not keep aborting them.

LAB_BACKEND=kernel KERNEL_SELECTOR=service-time
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$(dirname "$0")/../../array/san.sh"
LAB_HOSTS=(a b)

moves() { grep -Ec 'route (local|redirected) ->' "$LAB_DIR/log/plugin-a-vm"; }
is_well() { route_is a local && route_is b local && peers_serve a && peers_serve b; }

# burst MS - 100 writes that take so long must all complete, and be read back.
burst() {
    array forget slow >/dev/null 2>&1
    array rule name=slow op=write hold=before "for=$1" >/dev/null
    nbd_python '
import nbd, os, sys, time
h = nbd.NBD()
h.connect_unix(sys.argv[1])
blocks = {8192 * n: os.urandom(4096) for n in range(100)}
cookies = [h.aio_pwrite(data, at) for at, data in blocks.items()]
end = time.time() + 90
while h.aio_in_flight() and time.time() < end:
    h.poll(100)
assert all(map(h.aio_command_completed, cookies)), "writes are left"
assert all(h.pread(4096, at) == data for at, data in blocks.items())' "$(socket a vm)"
}

lab_up
array set tas on >/dev/null
for host in "${LAB_HOSTS[@]}"; do array_is_proven "$host" aborts-answered; done
start_hosts
{ within 60000 none_pending && within 60000 is_well; } || lab_failed "the hosts do not become ready"

# This comes first, because completed slow writes lengthen the grace.
before=$(moves)
check "writes of 7 s complete" burst 7000
moved=$(($(moves) - before))
check "after $moved moves" test "$moved" -ge 1 -a "$moved" -le 4
within 120000 is_well || lab_failed "the hosts do not fail back"

before=$(moves)
check "writes of 2.5 s complete" burst 2500
is "without a failover" "$(moves)" "$before"

ctl a redirect "$LAB_LUN" >/dev/null
expect_route a 'redirected*'
before=$(moves)
check "also through a peer" burst 2500
is "which is kept" "$(moves)" "$before"
lab_end
