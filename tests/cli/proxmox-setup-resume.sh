#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: root namespaces multipath
# detour-proxmox setup and remove stop after each change, as if all nodes' commands were
# killed.  From each such state, a second run must reach the same end, and remove must go back.
set -u

# shellcheck source=tests/lib/proxmox/cluster.sh
. "$(dirname "$0")/../lib/proxmox/cluster.sh"

# record NAME ARGUMENT... - the states during that command are saved as NAME/*.
record() {
    mkdir /run/snapshots
    check "$1 succeeds" at n1 "${@:2}" --yes
    mv /run/snapshots "/run/saved-$1"
    check "in many steps" test "$(find "/run/saved-$1" -maxdepth 1 | wc -l)" -gt 12
}

# reaches NAME STATE NODE ARGUMENT... - from each state that was saved under NAME.
reaches() {
    local saved errors step=0
    for saved in "/run/saved-$1"/*; do
        cluster_restore "${saved#/run/saved-}"
        errors=$(at "${@:3}" --yes 2>&1 >/dev/null || echo failed)
        is "$4 after change $((++step)) of $1" "$errors$(diff <(echo "$2") <(cluster_state))" ""
    done
}

cluster_new n1 n2
before=$(cluster_state)
record setup "${SETUP[@]}"
after=$(cluster_state)
record remove remove
reaches setup "$after" n2 "${SETUP[@]}"
reaches setup "$before" n1 remove san
reaches remove "$before" n2 remove
check_fails "no guest was harmed" 'No such file' cat /run/harm
tap_end
