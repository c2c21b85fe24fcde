#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: quick; needs: perl
# Which silent nodes of Proxmox VE count as powered off.  The test writes the files
# of /etc/pve, in the formats of pmxcfs and pve-ha-lrm.
set -u

TOP=$(realpath "$(dirname "$0")/../..")
# shellcheck source=tests/lib/tap.sh
. "$TOP/tests/lib/tap.sh"
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
mkdir -p "$dir"/{pve/nodes/n2,detour}
sed "s|/etc/|$dir/|" "$TOP/deploy/proxmox/node-is-off" >"$dir/program"

ask() { perl "$dir/program" "$1" 2>&1 && echo off || echo unknown; }

while read -r quorate online state mode age_s wanted situation; do
    printf '{"cluster": {"quorate": %d}, "nodelist": {"n2": {"online": %d}}}' \
        "$quorate" "$online" >"$dir/pve/.members"
    printf '{"state": "%s", "mode": "%s", "timestamp": %d}' \
        "$state" "$mode" $((EPOCHSECONDS - age_s)) >"$dir/pve/nodes/n2/lrm_status"
    is "$situation: $wanted" "$(ask n2)" "$wanted"
done <<END
1 0 active active 115 off HA recovers its guests
1 0 active active 60 unknown its watchdog may not have fired
1 0 wait_for_agent_lock active 900 unknown it has no HA guests
1 0 active restart 900 unknown its LRM was stopped
1 1 active active 900 unknown it is a member
0 0 active active 900 unknown this node has no quorum
END
is "a host that is no node" "$(ask n3)" unknown
ln -s /bin/true "$dir/detour/is-off"
is "the power switch is asked too" "$(ask n3)" off
tap_end
