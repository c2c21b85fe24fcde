#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: namespaces idle
# A host loses its paths after a long idle time, when it probes and asks less.
#
# Goal: its VM's first request waits no longer than on a busy host.
# Timeline: 70 s without a request; a's paths swallow everything and its VM
# writes; <= 2 s the write is acknowledged through a peer.

# shellcheck source=tests/lib/ghost.sh
. "$(dirname "$0")/../../lib/ghost.sh"
lab_enter "$@"

probes_less() {
    [[ $(field plugin-a-vm '.lun_status.probe.age_s > 0.5') == true ]]
}

summary() {
    in_host a curl -sSf --noproxy '*' "http://$(address a net1):10811/status?summary"
}

# Each new summary has other ages in it.
summary_is_reused() {
    local first
    first=$(summary) && nap 600 && [[ $(summary) == "$first" ]]
}

summary_shows_failover() {
    summary | jq -e '.luns[0].state == "redirected"'
}

LAB_LUN_CONFIG= # the default timers
lab_up
start_hosts
lab_start health-a a "$BUILD/detour-health" --config "$LAB_DIR/a/detour.conf"
vm_open a || lab_failed "$GHOST_WHY"
nap 70000 # more than TIMERS_CALM_MS
check "a probes less often" eventually probes_less
check "one summary serves until the processes are asked again" eventually summary_is_reused
black_hole a
began=$(now_ms)
vm a write first 0 N
check "the first request succeeds" answered a first
at_most "its pause" $(($(now_ms) - began)) 2000
check "through a peer" route_is a "redirected *"
check "the summary shows that" eventually summary_shows_failover
lab_end
