#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: root kernel-hosts
# detour-site-test judges the LUN of the VMs, not only its spare LUN.
#
# Goal: it names the host and LUN that miss a failover, give a VM an error, or lack their paths.
# Timeline: an array that drops commands is refused.  A route changes during a simulated fault.  A VM
# gets an error.  No peer serves the VMs' LUN.  The restoring command restores nothing.

# shellcheck source=tests/lib/site.sh
. "$(dirname "$0")/../../lib/site.sh"
site_enter "$@"

CUT='ip link set san1 down && ip link set san2 down' RESTORE='ip link set san1 up && ip link set san2 up'

beside_vms() {
    typed a "printf 'DETOUR\\ttest array\\t1\\tfit\\t2026-12-30\\taborts-silent\\n' >/var/lib/detour/arrays"
    site_start --yes "$SPARE"
    site_ends "an array that drops commands is refused" 2 'can pause the VMs .*--test-vms-only'
    typed a "rm /var/lib/detour/arrays"

    site_start --yes --steps one-path --outage 600 "$SPARE"
    site_says '^\[1/'
    typed b "detourctl redirect disk c"
    site_ends "it stops when a real LUN changes its route" 2 'incomplete: .*LUN disk on b has changed its route'
    typed b "detourctl return disk"
    expect_clean "after that stop"
}

vm_error() {
    array rule name=bad op=read lun=2 lba=100000 sense=3/11/00 >/dev/null
    site_start --yes --steps quiet "$SPARE" \
        --event 'a bad block=! dd if=/dev/detour/disk of=/dev/null skip=100000 count=1 iflag=direct'
    site_ends "it fails when a VM gets an error" 1 'FAILED: a VM got an I/O error from LUN disk on a'
    check "its row counts the error" logged site '^a +disk .* [1-9]$'
    array forget bad >/dev/null
    expect_clean "after that error"
}

# The peers stop serving only the VMs' LUN, after the test has examined them.
missed_failover() {
    local h
    site_start --yes --steps all-paths --outage 6 --restore "$RESTORE" "$SPARE" \
        --cut "ssh b detourctl drain --force && ssh c detourctl drain --force && $CUT"
    site_ends "it fails when a real LUN misses its failover" 1 'FAILED: .*LUN disk on a'
    check "its row has no route" logged site '^a +disk +[0-9.]+ s +NONE'
    for h in b c; do typed $h "detourctl undrain"; done
    expect_clean "after that failure"
}

paths_stay_cut() {
    site_start --yes --steps all-paths --outage 600 --cut "$CUT" --restore 'ip link set san1 up' "$SPARE"
    expect_route a 'redirected *'
    lab_signal site TERM
    site_ends "it reports a path that has not returned" 2 'left behind on a: THE PATHS ARE STILL CUT.*LUN disk has 1 of its 2'
    typed a "$RESTORE"
    expect_clean "after the repair"
}

site_up
for part in ${PARTS-beside_vms vm_error missed_failover paths_stay_cut}; do $part; done
guests_stop
lab_end
