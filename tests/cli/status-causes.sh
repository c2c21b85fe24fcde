#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults
# A host with 40 LUNs and made-up processes: status, check and /status report
# each cause once, in natural order.
set -u

TOP=$(realpath "$(dirname "$0")/../..")
# shellcheck source=tests/lib/health.sh
. "$TOP/tests/lib/health.sh"

cp "$BUILD/detour-health" "$dir"
pki_up >"$dir/pki.log" 2>&1 || bail_out "detour-pki: $(tail -1 "$dir/pki.log")"
host h1 ''
sed -i '/^\[lun /,$d' "$dir/h1/detour.conf"
for i in {1..40}; do
    printf '[lun vm%s]\ndevice = /dev/mapper/vm%s\n' "$i" "$i"
done >>"$dir/h1/detour.conf"

# ctl ARGUMENTS... - its output is in $dir/out, its exit status in $rc.
ctl() {
    "$BUILD/detourctl" --config "$dir/h1/detour.conf" "$@" >"$dir/out" 2>&1
    rc=$?
}

lines() { grep -cE -- "$1" "$dir/out"; }

# change NAME JQ-FILTER - what that process reports from now on.
change() {
    says h1 "$1" "$(jq "$2" "$dir/h1/$1/status.json")"
}

# all VERDICT PHASE PEER - vm1 to vm38 have a plugin; the proxy has all 40.
all() {
    local i text
    VERDICT=$1 plugin h1 vm1 a "$2" 11 0 'a reason' "$3"
    text=$(<"$dir/h1/plugin-vm1-a/status.json")
    for i in {2..38}; do
        says h1 "plugin-vm$i-a" "${text/\"vm1\"/\"vm$i\"}"
    done
    proxy h1
    change proxy ".luns = [range(1; 41) as \$i | .luns[0] | .lun = \"vm\(\$i)\" |
        .lun_status.verdict.state = \"$1\" |
        if \"$1\" == \"lost\" then .state = \"waiting\" |
            .lun_status |= (.probe.stuck = 1 | .registration.state = \"fenced\")
        else . end]"
}

# causes NAME JSON - a check: /status has these causes, with so many subjects.
causes() {
    in_time "$1" "$PATIENCE_MS" h1 /status "[.causes[] | [.cause, (.about | length)]] == $2"
}

all good local null
for i in {1..38}; do
    start h1 "plugin-vm$i-a"
done
start h1 proxy
start_health h1

# ---- all is well -------------------------------------------------------------

causes "a healthy host has no cause" '[]'
ctl --brief status
is "the summary" "$rc $(head -n 1 "$dir/out")" \
    '0 h1: pass. 40 LUNs, 38 local, 2 without a plugin; 40 offered to peers; carrying the I/O of h2.'
is "one row per LUN, in natural order" \
    "$(awk '/^vm/ { print $1 }' "$dir/out" | xargs)" "$(echo vm{1..40})"
is "a row" "$(grep '^vm7 ' "$dir/out" | xargs)" 'vm7 local good 2/2 1/1 reserved - -'
ctl --brief status vm7
is "one LUN has one row" "$(lines '^vm')" 1
ctl status
is "a pipe gets the long layout" "$(lines '^plugin lun ')" 38
is "without old failures beside a ready peer" "$(lines unreachable)" 0

"$BUILD/detourctl" --config "$dir/h1/detour.conf" --brief watch vm7 >"$dir/out" &
PIDS[watch]=$!
eventually grep -q '^vm7 ' "$dir/out"
change plugin-vm7-a '.uptime_s += 2 | .latency[0] |= (.count += 500 | .sum_us += 750000)'
check "latency and IOPS are those since the last sample" \
    eventually grep -qE '^vm7 .* 1.50 ms +250$' "$dir/out"
kill "${PIDS[watch]}"
wait "${PIDS[watch]}"
unset 'PIDS[watch]'

# ---- one HBA fails -----------------------------------------------------------

all lost redirected '"h2"'
causes "all paths down is one cause" '[["paths_down", 40]]'
ctl --brief status
is "status reports it once" "$rc $(lines 'All paths down for 40 LUNs')" '1 1'
at_most "in a short output" "$(lines '')" 50 lines
ctl status
is "so does the long layout" "$(lines '^(warn|fail):')" 1
ctl check
is "and check, first" "$(grep -n 'All paths down' "$dir/out" | cut -d: -f1-3)" \
    '1:warning: vm1 to vm40'
is "no LUN has an entry of its own" "$(lines '^[a-z]+: vm[0-9]+:')" 0
ctl --json check
is "programs get a finding for each LUN" "$(jq '[.findings[] |
    select(.text | test("All paths down")).about] | unique | length' "$dir/out")" 40

# ---- other causes stay apart -------------------------------------------------

change plugin-vm9-a '.route.phase = "queueing" | .queue += {oldest_held_ms: 9000, stall_ms: 9000}'
kill_it h1 plugin-vm20-a
kill_it h1 plugin-vm21-a
causes "stalled I/O and dead plugins come first" \
    '[["no_route", 1], ["process", 2], ["paths_down", 39]]'
ctl --brief status
is "a dead plugin has a row" "$(lines '^vm2[01] +unknown')" 2
start h1 plugin-vm20-a
start h1 plugin-vm21-a

all degraded local null
causes "plugins and proxy report one failed path" '[["paths", 40]]'
all lost local null
change proxy '.luns |= .[:38]'
in_time "lost paths that the route stays on are a failure" "$PATIENCE_MS" h1 /health \
    '.status == "fail"'

all good local null
device h1 vm3 disconnected
causes "a disconnected device is a cause" '[["device", 1]]'
ctl status
is "which fails status" "$rc $(lines '^/dev/detour/vm3: disconnected, nbd')" '1 1'
stop h1 health

tap_end
