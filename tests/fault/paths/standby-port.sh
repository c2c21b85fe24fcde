#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: kernel-hosts
# A port of the array is on standby, and the hosts have no ALUA handler.  Linux fails
# its path again and again, although the link is up.
#
# Goal: once the port is active, nobody is told to check that path's optics.
# Timeline: the path passes a test within 10 s.  A loss would count for three minutes.

LAB_BACKEND=kernel KERNEL_SELECTOR=round-robin
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$(dirname "$0")/../../array/san.sh"
LAB_HOSTS=(a b)

keeps_failing() { [[ $(ctl a paths 2>&1) =~ failed\ ([3-9]|[0-9]{2,})\ times ]]; }
paths_are_good() { [[ $(status plugin-a-vm lun_status.verdict.state) == good ]]; }
blames_no_path() { [[ $(ctl a status 2>&1) != *'multipathd fail path'* ]]; }

lab_up
start_hosts
within 30000 none_pending || lab_failed "the LUN is not reserved"
load_start a --rate 20 --writes 70
expect_io a

array port 1 2 >/dev/null
within 90000 keeps_failing || lab_failed "Linux does not fail the path repeatedly"
array port 1 0 >/dev/null
check "the paths of a are good again" within 45000 paths_are_good
check "because a test has found no fault" \
    logged plugin-a-vm 'a path has failed repeatedly; test of the local paths'
check "status blames no path" within 15000 blames_no_path
expect_no_error a
lab_end
