#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: idle
# detour-health and detourctl at the supported size: 32 hosts with 256 plugins
# each.  One detour-health is real.  Its plugins are made up and have 31 peers
# each; the other hosts repeat what it says.
set -u

TOP=$(realpath "$(dirname "$0")/../..")
# shellcheck source=tests/lib/health.sh
. "$TOP/tests/lib/health.sh"

cp "$BUILD/detour-health" "$dir"
pki_up >"$dir/pki.log" 2>&1 || bail_out "detour-pki: $(tail -1 "$dir/pki.log")"
conf=$dir/h1/detour.conf
host h1 ''
sed -i '/^\[lun /,$d' "$conf"
more_hosts h1 32
for i in {1..256}; do
    printf '[lun vm%s]\ndevice = /dev/mapper/vm%s\n' "$i" "$i"
done >>"$conf"
VERDICT=lost plugin h1 vm1 a redirected 11 0 'no path left' '"h2"'
proxy h1

python3 - "$dir" "$net" "$port" >"$dir/ready" <<'END' &
import asyncio
import json
import pathlib
import sys
import time

top, net, port = pathlib.Path(sys.argv[1]), sys.argv[2], int(sys.argv[3])
plugin = json.loads((top / "h1/plugin-vm1-a/status.json").read_text())
proxy = json.loads((top / "h1/proxy/status.json").read_text())
peer, latency = plugin["peers"][0], plugin["latency"][0]
plugin["peers"] = [{**peer, "host": f"h{i}", "links": peer["links"] * 2,
                    "same_lun": "proven", "slow": False} for i in range(2, 33)]
plugin["latency"] = [{**latency, "operation": f"op{i}",
                      "buckets": [[b, b] for b in range(16)]} for i in range(6)]
plugin["incidents"] = [{"time": time.time() - 1000 * i, "duration_s": 9.5, "longest_wait_ms": 900,
                        "cause": "path error: no working path"} for i in range(50, 0, -1)]
proxy["luns"] = [{**proxy["luns"][0], "lun": f"vm{i}", "sessions": []} for i in range(1, 257)]


def answers(body):
    async def answer(reader, writer):
        try:
            await reader.readuntil(b"\r\n\r\n")
            writer.write(b"HTTP/1.0 200 OK\r\n\r\n" + body())
            await writer.drain()
        except (OSError, EOFError):
            pass
        writer.close()
    return answer


def fixed(document):
    text = json.dumps(document).encode()
    return answers(lambda: text)


def as_host(name):
    return answers(lambda: (top / "summary").read_bytes().replace(b'"h1"', name))


async def main():
    await asyncio.start_unix_server(fixed(proxy), top / "h1/run/proxy.sock")
    for i in range(1, 257):
        await asyncio.start_unix_server(fixed({**plugin, "lun": f"vm{i}"}),
                                        top / f"h1/run/plugin-vm{i}-a.sock")
    for i in range(2, 33):
        await asyncio.start_server(as_host(b'"h%d"' % i), f"{net}.{i}", port)
    print("ready", flush=True)
    await asyncio.Event().wait()

asyncio.run(main())
END
PIDS[others]=$!
eventually test -s "$dir/ready" || fail "the made-up processes listen"
start_health h1

ctl() {
    "$BUILD/detourctl" --config "$conf" "$@" >"$dir/body" 2>"$dir/err"
    rc=$?
}

# at_full_speed CHECK NAME ... - it needs all 32 hosts within the product's deadlines.
at_full_speed() {
    if [[ ${SANITIZE-} == *thread* ]]; then
        pass "$2 # SKIP the thread sanitizer is too slow"
    else
        "$@"
    fi
}

in_time "the summary has one cause for all LUNs" 30000 h1 '/status?summary' \
    '.summary and [.causes[] | [.cause, (.about | length)]] == [["paths_down", 256]]'
cp "$dir/body" "$dir/summary"
in_time "all hosts are heard" 30000 h1 /cluster 'all(.hosts[]; .answers)'
ctl cluster
is "detourctl cluster has a row for each LUN" "$rc $(grep -c '^vm' "$dir/body")" \
    '1 256'
at_full_speed is "and in a pipe a line for each LUN and host" \
    "$(grep -cE '^lun vm[0-9]+ on h[0-9]+: ' "$dir/body")" 8192
ctl --brief cluster
at_full_speed is "on a terminal, one cause with its next step follows the matrix" \
    "$(sed '1,/^vm256 /d' "$dir/body" | cut -d: -f1,2 | sed 's/^    .*/step/')" \
    $'host h2 carries the I/O of h1 to h32\nwarn: h1 to h32\nstep'
ctl --brief status
is "so has status" "$rc $(grep -c '^vm' "$dir/body")" '1 256'
# On a busy machine the made-up processes miss a poll now and then.
served() { get h1 "$1" && [[ $status == 200 ]]; }
for path in /status /health /metrics /; do
    check "$path is served" within 30000 served $path
done
check "/metrics is compressed" get h1 /metrics --compressed
at_most "to a tenth" "$(sed -n 's/^Content-Length: \([0-9]*\).*/\1/ip' "$dir/head")" \
    $(($(wc -c <"$dir/body") / 10)) bytes
folded() {
    served / && (($(grep -o -e '<section' -e '<td data-host' "$dir/body" | wc -l) == 3))
}
at_full_speed check "the page has one cause, one row, and a column apart only for the carrier" \
    within 30000 folded

limit_kb=$(($(sed -n 's/^MemoryMax=\(.*\)M$/\1/p' \
    "$TOP"/deploy/systemd/detour-health.service*) * 1024))
if [[ ${SANITIZE-} ]]; then
    pass "memory # SKIP with a sanitizer"
else
    at_most "a quarter of the unit's memory limit is spare" \
        "$(awk '/^VmHWM/ { print $2 }' "/proc/${PIDS[h1/health]}/status")" \
        $((limit_kb * 3 / 4)) kB
fi

# ---- detourctl check ---------------------------------------------------------

"$TOP/deploy/detour-pki" -d "$dir/pki" issue peers "$net".{2..32} \
    >>"$dir/pki.log" 2>&1
python3 "$TOP/tests/lib/mock-proxies.py" "$dir/pki/hosts/peers" \
    --refuse "$net.5=vm100" --other-lun "$net.17=vm256" --shrink "$net.32=vm2" \
    --hang-up "$net.9=vm50" "$net".{2..32} >"$dir/proxies" &
PIDS[proxies]=$!
eventually test -s "$dir/proxies" || fail "the mock proxies listen"
mkdir "$dir/root"
ctl --json --sysroot "$dir/root" check
is "check finds each fault of a peer, and no other" \
    "$rc $(jq -r '.findings[] | select(.text | test("[Pp]eer h|connect to")) |
        .about, (.text | scan("eer (h[0-9]+)")[0])' "$dir/body" | xargs)" \
    '1 vm2 h32 h9 vm100 h5 vm256 h17'
# On a busy machine, a few connections are replaced.
at_most "with one connection for each peer, not for each LUN" \
    "$(grep -c ^connection "$dir/proxies")" 124 connections
is "on which it asks for each LUN" \
    "$(grep ^query "$dir/proxies" | sort -u | wc -l)" $((30 * 256 + 50))

# ---- one LUN too many --------------------------------------------------------

printf '[lun more]\ndevice = /dev/mapper/more\n' >>"$conf"
ctl cluster
is "a larger cluster is refused" "$rc $(grep -c '32 hosts with 256' "$dir/err")" \
    '2 1'
kill -HUP "${PIDS[h1/health]}"
in_time "also by /cluster" 30000 h1 /cluster '.error | test("257 LUNs")'
is "with HTTP status" "$status" 503
in_time "this host is still monitored" 30000 h1 /health '.checks["vm1:route"]'
stop h1 health

tap_end
