#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: namespaces
# The array answers one host's reads and writes with HARDWARE ERROR.
#
# Goal: no host fails over to that host, and no VM gets an error, not even its
# own.
# Timeline: <= 0.75 s three probes fail; <= 1 s later its peers know, and its
# own plugin has failed over.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$(dirname "$0")/../../array/san.sh"

lab_up
start_hosts
peers_stand_by a b c
load_start a --rate 100
load_start b --rate 100

for op in read write; do
    array rule "name=$op" "initiator=*:b" "op=$op" sense=4/44/00 >/dev/null
done
check "a knows that b's probes fail" eventually peer_says a b "probe failed"
expect_route b "redirected *"
black_hole a
expect_route a "redirected c"
expect_io a
expect_io b
expect_no_error a
expect_no_error b
lab_end
