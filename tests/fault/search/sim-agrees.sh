#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: kernel-hosts idle
# Fourteen stories, each played by the simulator and by three hosts with real kernels.
# STORIES="3 7" plays only those.
#
# Goal: the kernels do what the simulator does with one of its seeds.  They agree on
# whether there is a failover, a fence, a LUN RESET or a chain of them, and roughly on
# the longest wait.

LAB_BACKEND=kernel KERNEL_SELECTOR=service-time LAB_FAST_IO_FAIL=5
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$(dirname "$0")/../../array/san.sh"

LAB_REGION=1
LAB_LUN_CONFIG+=$'\nreconnect = no' # or detour would prevent the chain
# Dropped commands look like a lossy link.  The default hold-down after that outlasts calm_down.
LAB_LUN_CONFIG+=$'\nfailback_max = 30s'
CHAIN=5 # so many resets
SITE=(hosts=3 paths=2 noop_s=5 polling_s=1 aborts=answered reconnect=no seeds=8
    "fast_io_fail_s=$LAB_FAST_IO_FAIL" "selector=$KERNEL_SELECTOR")
SLACK_MS=1500 # beyond a factor of 1.5

# ---- the simulator's faults, in the lab ------------------------------------------

# each FUNCTION HOSTS CABLES
each() {
    local host cable
    for host in $2; do
        for cable in $3; do "$1" "$host" "$cable"; done
    done
}

# unplug HOSTS PORTS SECONDS - all at once; HOSTS may be "san".
unplug() {
    local cables
    cables=$(each echo "$1" "$2")
    awk '{ print "link set " $1 "-san" $2 " nomaster" }' <<<"$cables" | ip -batch -
    sleep "$3"
    awk '{ print "link set " $1 "-san" $2 " master san" $2 }' <<<"$cables" | ip -batch -
}

# drop HOSTS PORTS SECONDS - all at once.
drop() {
    local port host addresses=() filter=()
    for host in $1; do
        for port in $2; do
            addresses+=("$(address "$host" "san$port"),")
            filter+=(or dst "${addresses[-1]%,}")
        done
    done
    in_host san sh -c "nft add element ip lab resets { ${addresses[*]} }
        ss -K ${filter[*]:1}; sleep $3; nft flush set ip lab resets" >/dev/null
}

# hang SECONDS
hang() {
    array rule name=hang op=write hold=before >/dev/null
    sleep "$1"
    { array forget hang && array release; } >/dev/null
}

burst() {
    local began
    began=$(now_ms)
    check "the slow writes complete" slow_burst 2500 200
    wait_ms=$(($(now_ms) - began))
}

# long_tail SECONDS - one read or write in 30 is slow.
long_tail() {
    local n op
    for n in {1..60}; do
        for op in read write; do
            array rule "name=$op$n" "op=$op" "skip=$((29 * n))" count=1 hold=before for=2500 optional=yes
        done
    done
    sleep "$1"
    for n in {read,write}{1..60}; do array forget "$n"; done
} >/dev/null

start_beside_isolated_host() {
    each cut_network b '1 2'
    sleep 3
    check "a VM starts" ask_gone a --any --wait 60s
    each heal_network b '1 2'
}

is_failed_but_running() {
    [[ $(in_host "$1" dmsetup status) == *" F "* &&
        $(in_host "$1" sh -c 'sort -u /sys/block/sd*/device/state') == running ]]
}

# Port 1 returns from a reboot, but loses commands.  Then port 2 is away for a while.
sick_port() {
    local op end=$((SECONDS + 64)) ops=(read write pr-in pr-out)
    # multipathd would reinstate the path on a result that it had not yet collected.
    array rule name=lose-test op=00 port=1 hold=before >/dev/null
    sleep 4
    drop 'a b c' 1 10 &
    sleep 5
    for op in "${ops[@]}"; do
        array rule "name=lose-$op" "op=$op" port=1 hold=before optional=yes >/dev/null
    done
    wait $!
    sleep 10
    check "a path stays failed while its disk runs" is_failed_but_running a
    drop 'a b c' 2 8
    sleep $((end - SECONDS))
    for op in test "${ops[@]}"; do array forget "lose-$op" >/dev/null; done
}

# The fence of a drops its commands.  Slow writes give each reset more to drop.
drop_silently() {
    local op
    array set tas off
    array rule name=slow op=write hold=before for=100
    for op in read write; do
        array rule "name=stall-$op" 'initiator=*:a' "op=$op" hold=before for=3000 first=yes optional=yes
    done
    sleep 3
    for op in read write; do array forget "stall-$op"; done
    sleep 150
    array forget slow
    array set tas on
    drop 'a b c' '1 2' 0.1 # or the commands that are already dropped take minutes
} >/dev/null

# ---- the comparison --------------------------------------------------------------

# simulate STORY - "FAILOVER FENCE RESET WAIT-MS" for each seed; the first three are 0 or 1,
# and RESET is 2 for a chain.
simulate() {
    "$BUILD/sim/sim" "${SITE[@]}" "story=$1" failures=99 shrink=0 |
        awk -F '[ =]' -v chain=$CHAIN '/^seed=.* wait=/ {
            for (i = 1; i < NF; i += 2) of[$i] = $(i + 1)
            print (of["failovers"] > 0), (of["fences"] > 0), (of["resets"] > 0) + (of["resets"] >= chain),
                int(1000 * (of["wait"] > of["others"] ? of["wait"] : of["others"]))
        }'
}

counts() {
    local host fences=0
    for host in "${LAB_HOSTS[@]}"; do
        ((fences += $(array preempts | grep -Ec ":[^$host] de70.{3}00$(host_number "$host")")))
    done
    echo "$(cat "$LAB_DIR"/log/plugin-* | grep -c -- '-> redirected') $fences" \
        "$(array log "$log_from" | grep -c 'task done')"
}

is_calm() {
    local host
    for host in "${LAB_HOSTS[@]}"; do
        route_is "$host" local && paths_are "$host" 'good good' && peers_serve "$host" || return
    done
}

# A path that has returned may still cost a new key.
calm_down() {
    { within 120000 is_calm && sleep 3 && within 120000 is_calm; } ||
        lab_failed "the cluster does not recover"
}

# play WINDOW COMMAND... - sets outcome and wait_ms.  The command may set the wait of its own load.
play() {
    local host before after log_from resets
    log_from=$(array log | awk 'END { print $1 + 1 }')
    read -ra before < <(counts)
    each load_mark "${LAB_HOSTS[*]}" "$1"
    wait_ms=0
    "${@:2}"
    calm_down
    each load_mark "${LAB_HOSTS[*]}" "after-$1"
    read -ra after < <(counts)
    resets=$((after[2] - before[2]))
    diag "$resets resets"
    outcome="$((after[0] > before[0])) $((after[1] > before[1])) $(((resets > 0) + (resets >= CHAIN)))"
    wait_ms=$(for host in "${LAB_HOSTS[@]}"; do load_value "$host" "$1" stall_ms; done |
        sort -n - <(echo "$wait_ms") | tail -n 1)
}

# compare STORY COMMAND...
compare() {
    local seeds waits outcome wait_ms
    ((++number))
    [[ " ${STORIES:-$number} " == *" $number "* ]] || return 0
    seeds=$(simulate "$1")
    [[ $seeds ]] || lab_failed "the simulator does not play $1"
    mapfile -t waits < <(cut -d ' ' -f 4 <<<"$seeds" | sort -n)
    diag "story $number begins at $(date +%T)"
    play "story$number" "${@:2}"
    check "$1: failover, fence and reset are $outcome; simulated: $(
        cut -d ' ' -f 1-3 <<<"$seeds" | sort -u | paste -sd ,)" grep "^$outcome " <(echo "$seeds")
    check "$1: the longest wait is $wait_ms ms; simulated: ${waits[0]} to ${waits[-1]}" test \
        $((wait_ms >= waits[0] * 2 / 3 - SLACK_MS && wait_ms <= waits[-1] * 3 / 2 + SLACK_MS)) = 1
}

lab_up
resets_up || lab_failed "no nft"
array set tas on >/dev/null
each array_is_proven "${LAB_HOSTS[*]}" aborts-answered
start_hosts
for host in "${LAB_HOSTS[@]}"; do
    load_start "$host" --depth 1 --rate 20 --writes 100
done
calm_down

number=0
compare unplug:1+14 unplug a '1 2' 14
compare drop:1+8 drop a '1 2' 8
# Under a load as light as the lab's, a probe may meet the silent path before a VM does.
SITE+=(depth=1 think_ms=50 seeds=32)
compare unplug:1/0+14 unplug a 1 14
SITE=("${SITE[@]:0:${#SITE[@]}-3}")
compare unplug:1-2+14 unplug 'a b' '1 2' 14
compare unplug/0+14 unplug san 1 14
compare drop/0+10 drop 'a b c' 1 10
compare drop+0.1 drop 'a b c' '1 2' 0.1
compare drop+15 drop 'a b c' '1 2' 15
compare hang+6 hang 6
compare 'isolate:2+12 start-vm:1@3' start_beside_isolated_host
compare 'drop/0+10 lose/0@5+55 drop/1@20+8' sick_port
compare burst:1 burst
compare tail+30 long_tail 30
each array_is_proven "${LAB_HOSTS[*]}" aborts-silent
SITE+=(aborts=silent io_us=100000 ignore=stuck)
compare 'stall:1+3 calm+200' drop_silently

for host in "${LAB_HOSTS[@]}"; do expect_no_error "$host"; done
lab_end
