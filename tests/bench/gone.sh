#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# CPU time of detourctl gone at the supported size: 32 hosts with 256 LUNs.  The proxies are mocks.
set -u

TOP=$(realpath "$(dirname "$0")/../..")
# shellcheck source=tests/lib/health.sh
. "$TOP/tests/lib/health.sh"

pki_up >"$dir/pki.log" 2>&1 || bail_out "detour-pki: $(tail -1 "$dir/pki.log")"
"$TOP/deploy/detour-pki" -d "$dir/pki" issue peers "$net".{2..32} >>"$dir/pki.log" 2>&1
conf=$dir/h1/detour.conf
host h1 ''
sed -i '/^\[lun /,$d' "$conf"
more_hosts h1 32
for i in {1..256}; do
    printf '[lun vm%s]\ndevice = /dev/mapper/vm%s\n' "$i" "$i"
done >>"$conf"
proxy h1
says h1 proxy "$(jq -c '.luns = [range(1; 257) as $i | .luns[0] + {lun: "vm\($i)", sessions: [],
    clients: [], settled: true, inherited: false, unfenced: false, register_failed: false, idle_s: 9}]' \
    "$dir/h1/proxy/status.json")"
echo '{"id": "naa.1", "ready": false, "hosts": [{"key": true, "fenced": false}]}' >"$dir/h1/proxy/reply.json"
start h1 proxy

# measure WHAT LAST ARGUMENT... - the proxies of h2 to hLAST answer.
measure() {
    local TIMEFORMAT='%U %S' round addresses
    mapfile -t addresses < <(seq -f "$net.%g" 2 "$2")
    for ((round = 0; round < ${BENCH_ROUNDS:-5}; round++)); do
        : >"$dir/proxies"
        python3 "$TOP/tests/lib/mock-proxies.py" "$dir/pki/hosts/peers" "${addresses[@]}" >"$dir/proxies" &
        PIDS[others/proxies]=$!
        eventually test -s "$dir/proxies" || bail_out "the mock proxies do not listen"
        { time "$BUILD/detourctl" --config "$conf" gone "${@:3}" >"$dir/out" 2>&1; } 2>>"$dir/times" ||
            bail_out "gone ${*:3}: $(tail -n 3 "$dir/out")"
        kill_it others proxies
    done
    diag "gone ${*:3}, $1: $(awk '{ printf "%.2f\n", $1 + $2 }' "$dir/times" | sort -n |
        sed -n "$(((round + 1) / 2))p") s of CPU time and $(grep -c ^query "$dir/proxies") queries; the goal is 1 s"
    rm "$dir/times"
}

measure "all hosts answer" 32 --any
measure "that host is fenced" 31 h32
measure "one host is fenced" 31 --any --wait 60s
measure "for one LUN" 31 --any --wait 60s --lun vm7
