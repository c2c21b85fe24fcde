#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: quick
# What detourctl and detour-health report about vhost-user disks.
set -u

TOP=$(realpath "$(dirname "$0")/../..")
# shellcheck source=tests/lib/health.sh
. "$TOP/tests/lib/health.sh"

# disk HOST NAME OFFSET [FIELDS] - of 100 bytes
disk() {
    local name=plugin-vm1-$2
    says "$1" "$name" "$(jq ".client = \"$2\" | .host = \"$1\" | .vhost = {path: \"/run/$2.vhost\",
        offset: $3, size: 100, range: \"at $3\", serial: \"$2\", keeper: true} + {${4-}}" \
        "$dir/h1/plugin-vm1-model/status.json")"
    [[ ${PIDS[$1/$name]-} ]] || start "$1" "$name"
}
ctl() { "$BUILD/detourctl" --config "$dir/h1/detour.conf" "$@"; }
reports() { ctl "${2-status}" 2>&1 | tr -s ' \n' ' ' | grep -E -- "$1"; }
is_quiet() { ctl status && ! reports 'disk on'; }

cp "$BUILD/detour-health" "$dir"
pki_up >"$dir/pki.log" 2>&1 || bail_out "detour-pki: $(tail -1 "$dir/pki.log")"
host h1 ''
host h2 ''
proxy h1
start h1 proxy
plugin h1 vm1 model local
disk h1 a 0 'partition: 1, vm_pid: 7'
disk h1 b 100
check "adjacent disks pass" is_quiet
disk h1 b 50 'partition: 2'
check "so does an idle partition, wherever it was last seen" is_quiet

while IFS='|' read -r fields message; do
    disk h1 b 100 "$fields"
    check "$fields is reported" reports "b.vhost $message"
done <<'END'
offset: 99|overlaps a.vhost
offset: 50, partition: 2, vm_pid: 8|overlaps a.vhost
broken_queues: 1|has a broken queue
waiting_for_space: 2|has writes that wait
stalled: true|is stalled
range_error: "gone"|refuses its VM: gone
range_error: "gone", vm_pid: 8|stays on its old blocks: gone
keeper: false, vm_pid: 8|has no keeper
serial: "a", vm_pid: 7|has the same serial number as a.vhost
END

disk h1 b 100 'block_size: 4096'
disk h2 b 200
start_health h1
start_health h2
check "a disk that differs on another host is reported" \
    within "$PATIENCE_MS" reports 'b.vhost .* at 200 of vm1 on h2'
check "also by check, with a note on large sectors" reports 'at 200 of vm1 on h2.*4096-byte sectors' check
disk h2 b 200 'range: "at 100"'
check "but not if both hosts name the same range" within "$PATIENCE_MS" is_quiet
disk h2 c 10
check "an overlap with another host's disk is reported" \
    within "$PATIENCE_MS" reports 'a.vhost overlaps c.vhost on h2'

tap_end
