#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: idle
# Seven peers send answers with long texts or many elements.  detour-health keeps
# serving its pages, within the memory of its unit.  Its plugin must send 4 MB within
# the 1 s that detour-health waits, so that program's clock is slowed.  Sanitizers forbid
# that, and need an idle machine.
set -u

TOP=$(realpath "$(dirname "$0")/../..")
# shellcheck source=tests/lib/health.sh
. "$TOP/tests/lib/health.sh"

cp "$BUILD/detour-health" "$dir"
pki_up >"$dir/pki.log" 2>&1 || bail_out "detour-pki: $(tail -1 "$dir/pki.log")"
host h1 ''
more_hosts h1 8
plugin h1 vm1 a local
proxy h1
start h1 plugin-vm1-a
start h1 proxy
slowed=(env "SLOW_CLOCK=4 $EPOCHSECONDS" "LD_PRELOAD=$BUILD/tests/tools/slowclock.so")
[[ ! ${SANITIZE-} ]] || slowed=()
PATIENCE_MS=$((4 * PATIENCE_MS))
start_health h1 "${slowed[@]}"
eventually get h1 /status
cp "$dir/body" "$dir/own"
start_peers 8

# peers_say JQ-FILTER - each peer's answer is that change of h1's.
peers_say() {
    local i
    for i in {2..8}; do
        peer_says "h$i" "$1" "$dir/own"
    done
}

served() {
    get h1 "$1" && [[ $status == 200 ]]
}

for objects in 30000 120000; do
    peers_say ".processes = [range($objects) | {}] | .version = \"$objects\""
    in_time "$objects empty objects are read or refused" "$PATIENCE_MS" h1 /cluster \
        "all(.hosts[1:][]; .answer.version == \"$objects\" or .error != null)"
done
check "too many are refused" holds 'all(.hosts[1:][]; .status == "unknown")'
if [[ ${SANITIZE-} ]]; then
    pass "memory # SKIP with a sanitizer"
else
    at_most "half of the unit's memory is spare" \
        "$(awk '/^VmHWM/ { print $2 }' "/proc/${PIDS[h1/health]}/status")" $((128 * 1024)) kB
fi

peers_say '.luns[0] += {status: "fail", reason: ("<" * 2000000)}'
in_time "long texts are heard" "$PATIENCE_MS" h1 /cluster 'all(.hosts[]; .answers)'
check "the page is served" served /
at_most "with their beginnings" "$(wc -c <"$dir/body")" 200000 bytes

# With a long text of h1's own, the kept pages exceed the limit of 48 MiB.
says h1 plugin-vm1-a "$(jq '.lun_status.verdict += {state: "degraded", reason: ("x" * 4000000)}' \
    "$dir/h1/plugin-vm1-a/status.json")"
in_time "so is that of a plugin" "$PATIENCE_MS" h1 /health '.status == "warn"'
for path in /status /cluster /health; do
    check "$path is served" served $path
done
plugin h1 vm1 a local
peers_say .
in_time "/cluster is served when they have ended" "$PATIENCE_MS" h1 /cluster \
    'all(.hosts[]; .status == "pass")'
stop h1 health

tap_end
