#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: kernel-hosts
# The array resets the connections of a host that has no peer.  It answers no reservation
# command meanwhile.
#
# Goal: the host keeps its route, so I/O resumes with the new login.

LAB_BACKEND=kernel LAB_FAST_IO_FAIL=15
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$(dirname "$0")/../../array/san.sh"
LAB_HOSTS=(a)

lab_up
start_proxy a
start_plugin a
expect_route a local 60000
load_start a --rate 25
changes=$(field plugin-a-vm .route.changes)

array rule name=keys op=pr-in hold=before >/dev/null
in_host san ss -K sport = :3260 >/dev/null 2>&1
check "the plugin notices" eventually grep -q 'path .*state blocked' "$LAB_DIR/log/plugin-a-vm"
check "the paths return" within 30000 paths_are a 'good good'
expect_io a
is "the route has not changed" "$(field plugin-a-vm .route.changes)" "$changes"
{ array forget keys && array release; } >/dev/null
expect_no_error a
lab_end
