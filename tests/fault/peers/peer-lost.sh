#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: namespaces
# The peer that serves us goes away, each way there is.
#
# Goal: no error, no mismatch, no history that is impossible; the next peer takes
# over within 1.5 s.
# Timeline: proxy killed (a reset comes): <= 200 ms; proxy stopped, its network
# cut, its host without power (nothing comes): <= 1 s overdue, <= 1.5 s the next
# peer has fenced it and serves.  sim-switches.sh limits the pause of a drain.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"

lab_up
start_hosts
load_start a
blockcheck_start a
black_hole a
expect_route a "redirected *"
peer_of_a() {
    route_of a | sed 's/.* //'
}
# other_peer THAN - a condition: a is redirected, to somebody else
other_peer() {
    route_is a "redirected *" && [[ $(peer_of_a) != "$1" ]]
}

p=$(peer_of_a)
load_mark a killed
kill_proxy "$p"
check "another peer took over from $p" eventually other_peer "$p"
expect_io a
expect_stall a killed 1500
start_proxy "$p"
check "$p stands by again" eventually peer_serves a "$p"

p=$(peer_of_a)
load_mark a stopped
kill -STOP "${LAB_PID[proxy-$p]}"
check "another peer took over from $p" eventually other_peer "$p"
expect_io a
expect_stall a stopped 1500
kill -CONT "${LAB_PID[proxy-$p]}"
check "$p recovers and stands by again" eventually peer_serves a "$p"

p=$(peer_of_a)
load_mark a drained
post "proxy-$p" /drain >/dev/null
check "another peer took over from $p" eventually other_peer "$p"
expect_stall a drained 1500
post "proxy-$p" /undrain >/dev/null
check "$p stands by again" eventually peer_serves a "$p"

p=$(peer_of_a)
load_mark a one-network
cut_network "$p" 1
expect_io a
nap 1500 # what is measured: until each link over it must have been missed
expect_stall a one-network 1500
heal_network "$p" 1

p=$(peer_of_a)
load_mark a power
power_off "$p"
check "another peer took over from $p" eventually other_peer "$p"
expect_io a
expect_stall a power 1500
heal_paths a
expect_route a local
blockcheck_ok a
expect_no_error a
lab_end
