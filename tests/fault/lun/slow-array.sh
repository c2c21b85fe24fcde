#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: namespaces
# The array needs 1.5 s for each read and write: for all hosts, then for one.
#
# Goal: I/O is slow, as without detour.  No route changes and no host is fenced,
# also on a host that is redirected, or that starts after a crash.  A host that is
# slow alone fails over.
# Timeline: each write takes 1.5 s; a fails over <= 2 s after it alone is slow.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$(dirname "$0")/../../array/san.sh"

# history - every plugin's count of route changes, and the keys on the LUN.
history() {
    local h
    for h in a b c; do field "plugin-$h-vm" .route.changes; done
    array keys | sort
}

# slow_for_all WHAT - three writes of a succeed, and nothing else happens.
slow_for_all() {
    local before
    before=$(history)
    array rule name=reads op=read hold=before for=1500 >/dev/null
    array rule name=writes op=write hold=before for=1500 >/dev/null
    is "$1: writes complete" \
        "$(vm "$(writes 1 1)" "$(writes 2 2)" "$(writes 3 3)" | xargs)" "ok ok ok"
    is "$1: no route changed and no key" "$(history)" "$before"
    array forget reads >/dev/null
    array forget writes >/dev/null
}

# is_quick PROCESS FILTER - a condition: its last probe was quick.
is_quick() {
    [[ $(field "$1" "$2.verdict.state") == good ]]
}

lab_up
start_hosts
slow_for_all local

# Its registration takes longest when its predecessor's keys are gone.
kill_plugin a
array lose keys >/dev/null
eventually logged proxy-b 'registered, number 2' || lab_failed "b does not register again"
array rule name=slow op=read hold=before for=400 >/dev/null
array rule name=slow op=pr-in hold=before for=800 >/dev/null
array rule name=slow op=pr-out hold=before for=800 >/dev/null
start_plugin a
expect_route a local
is "a has asked no peer" "$(field plugin-a-vm .route.changes)" 2
array forget slow >/dev/null

check "a's paths are good again" eventually is_quick plugin-a-vm .lun_status
check "so are b's" eventually is_quick proxy-b '.luns[0].lun_status'
array rule 'initiator=*:a' op=read hold=before for=60000 >/dev/null
expect_route a "redirected *"
slow_for_all redirected
lab_end
