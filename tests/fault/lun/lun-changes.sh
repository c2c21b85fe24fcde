#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: namespaces
# The array enables UNMAP and its write cache while a host is redirected.
#
# Goal: the session that is already open passes trims on, and its writes get FUA.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$(dirname "$0")/../../array/san.sh"
LAB_HOSTS=(a b)

# sends PYTHON CDB - the request succeeds, and b has sent such a command.
sends() {
    [[ $(vm "$1") == ok ]] && array log | grep -E ":b [12] 1 $2" >/dev/null
}

lab_up
array set cached 1 off >/dev/null
array rule name=thick op=9e data=14:00 >/dev/null
start_hosts
black_hole a
expect_route a "redirected b"
check "a write needs no FUA" sends "$(writes 1 1)" '[28]a00'
is "a trim succeeds and does nothing" "$(vm 'h.trim(4096, 4096)') $(on_lun 1)" "ok 1"

array forget thick >/dev/null
array set cached 1 on >/dev/null
array attention 3f/03 >/dev/null
check "then trims reach the array" eventually sends 'h.trim(4096, 4096)' 42
check "and writes have FUA" eventually sends "$(writes 2 1)" '[28]a08'
lab_end
