#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: namespaces
# A host without paths has networks that drop out for 1.5 s in every 4 s.
#
# Goal: the healthy hosts that serve it are never fenced.
# Timeline: six cycles; a is served again in the end.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$(dirname "$0")/../../array/san.sh"

registrations() {
    local h
    for h in b c; do field "plugin-$h-vm" .lun_status.registration.number; done
}

lab_up
start_hosts
array rule op=write hold=before for=20 >/dev/null
load_start a --depth 2 --writes 100
black_hole a
expect_route a "redirected *"
before=$(registrations)
for _ in {1..6}; do
    cut_network a 1
    cut_network a 2
    nap 1500
    heal_network a 1
    heal_network a 2
    nap 2500
done
expect_io a
is "b and c kept their registrations" "$(registrations)" "$before"
expect_no_error a
lab_end
