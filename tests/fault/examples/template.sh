#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: namespaces
# A template to copy: a host loses its paths, and then the peer that serves it.
#
# Goal: its VM sees no error and no wrong data, and the host fails back.
# tests/lib/README.md describes the functions.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@" # the rest runs in namespaces, which vanish with the script

lab_up       # a SAN and the hosts a, b and c
start_hosts  # a proxy and a plugin on each
load_start a # a verifying load, in place of a VM

load_mark a outage # pauses count under this name, until the next mark
black_hole a
expect_route a 'redirected *'
expect_io a
expect_stall a outage 1500

peer=$(status plugin-a-vm route.peer)
kill_proxy "$peer"
expect_route a "redirected [!$peer]"
expect_io a

start_proxy "$peer"
heal_paths a
expect_route a local

expect_no_error a # stops the load; every host reads its data back
lab_end
