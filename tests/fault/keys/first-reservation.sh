#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: namespaces
# detour is installed on a running cluster, host by host, and removed again.
#
# Goal: a host without detour can write until every host has registered, or an
# administrator reserves the LUN.  Failover works meanwhile, without a stale
# write.  A reservation that the array loses is restored at once.
# Timeline: none; every process looks at the LUN's keys once a second.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$(dirname "$0")/../../array/san.sh"
lab_up

# A VM on c that does not use detour.
direct_write() {
    in_host c timeout 20 qemu-io -f raw -c 'write -P 5 255M 4k' \
        "iscsi://$(address san san1):3260/$LAB_IQN/1" 2>&1 | grep -q ^wrote
}

reserved() { array keys | grep -q holds; }
unreserved() { ! reserved; }
# reserves FROM - RESERVE commands in the array's log from that entry on.  The log
# is a ring, which a load overwrites.
reserves() { array log "$1" | grep -Ec ' 5f ?01'; }

# says NAME JSON - a condition: what the process reports of the reservation.
says() {
    [[ $(field "$1" '(.lun_status // .luns[0].lun_status).reservation |
        [.state] + .missing | join(" ")') == "$2" ]]
}

# exits HOST STATUS ARGUMENTS... - detourctl with the host's configuration.
exits() {
    in_host "$1" "$BUILD/detourctl" --config "$LAB_DIR/$1/detour.conf" \
        "${@:3}" >"$LAB_DIR/said" 2>&1
    (($? == $2)) || { cat "$LAB_DIR/said" && return 1; }
}

health_says() {
    in_host a curl -s --max-time 2 "http://$(address a net1):10811/health" | grep -q "$1"
}

# settled - a condition: the keys have not changed for longer than a process
# takes to look at them.
settled() {
    local before
    before=$(array keys) && nap 1500 && [[ $(array keys) == "$before" ]]
}

start_host() {
    start_proxy "$1"
    start_plugin "$1"
    { eventually route_is "$1" local && eventually proxy_is "$1" serving; } ||
        lab_failed "$1 does not become ready"
}

stop_hosts() {
    local h
    for h; do
        stop_plugin "$h"
        stop_proxy "$h"
    done
}

# configure HOST FENCE RESERVE
configure() {
    LAB_FENCE=$2 LAB_LUN_CONFIG+=$'\n'"reserve = $3" host_config "$1"
}

reload_host() {
    kill -HUP "${LAB_PID[proxy-$1]}" && exits "$1" 0 reload
}

# ---- reserve = auto ------------------------------------------------------------

printf '[health]\n' >>"$LAB_DIR/a/detour.conf"
start_host a
start_host b
lab_start health-a a "$BUILD/detour-health" --config "$LAB_DIR/a/detour.conf"
check "the plugin names the missing host" eventually says plugin-a-vm "pending c"
check "so does the proxy" eventually says proxy-a "pending c"
ctl a status >"$LAB_DIR/said"
check "and status" grep -q 'not registered: c' "$LAB_DIR/said"
exits a 1 check >/dev/null
check "and check" grep -q 'not registered: c' "$LAB_DIR/said"
check "and /health" eventually health_says 'not registered: c'
lab_kill health-a TERM
check "reserve refuses while a host is missing" exits a 1 reserve disk
check "a host without detour writes" direct_write

eventually peer_serves a b || lab_failed "b does not stand by"
array rule name=stuck op=write initiator="*:a" lba=0 hold=before count=1 >/dev/null
vm "$(writes 1 0)" "$(writes 2 0)" >"$LAB_DIR/first" &
writer=$!
eventually array_holds stuck 1 || lab_failed "no write is held"
black_hole a
expect_route a "redirected b"
is "other blocks are written through the peer" "$(vm "$(writes 3 9)")" ok
is "the held write's block waits" "$(cat "$LAB_DIR/first")" ""
is "nothing has reserved the LUN" "$(reserves 0)" 0

start_proxy c
check "the last host's registration reserves it" eventually reserved
wait "$writer"
is "then the held write is fenced, and its block is written" \
    "$(paste -sd ' ' "$LAB_DIR/first")" "ok ok"
array release stuck >/dev/null
is "no stale write lands" "$(on_lun 0)" 2
check_fails "only registered hosts write now" '' direct_write
heal_paths a
expect_route a local

# ---- the array loses its keys ----------------------------------------------------

stop_proxy c
array lose keys
check "a lost reservation is restored without the missing host" eventually reserved
eventually settled || lab_failed "the hosts do not register again"
stop_hosts b a
array lose keys
start_proxy a
check "also by a process that starts afterwards" eventually reserved
stop_proxy a

check "the LUN is released" exits a 0 release disk b c
start_host b
check "another host does not take that for a loss" says proxy-b "pending a c"
check "so a host without detour writes again" direct_write
stop_hosts b
is "a stopped host leaves no key on an unreserved LUN" "$(array keys)" ""

# ---- from drain to pr, host by host ----------------------------------------------

for h in a b c; do
    configure "$h" drain auto
    start_host "$h"
done
load_start a
for h in a b c; do
    check "before $h has fence = pr, the LUN is not reserved" unreserved
    configure "$h" pr auto
    check "$h reloads" reload_host "$h"
done
check "then it is" eventually says plugin-a-vm reserved
eventually none_pending

# ---- and back ---------------------------------------------------------------------

check "unreserve needs reserve = never" exits a 1 unreserve disk
for h in b c a; do
    if [[ $h == a ]]; then
        black_hole a
        check "peers with reserve = never still fence" eventually route_is a 'redirected *'
        heal_paths a
    fi
    configure "$h" pr never
    eventually route_is "$h" local
    reload_host "$h" || lab_failed "$h does not reload"
    eventually says "proxy-$h" disabled || lab_failed "$h's proxy does not reload"
done
cp "$LAB_DIR/a/detour.conf" "$LAB_DIR/saved"
printf '[host d]\nnumber = 4\naddress = %s\n' "$(address h4 net1)" >>"$LAB_DIR/a/detour.conf"
check "unreserve refuses while a host has no key" exits a 1 unreserve disk
began=$SECONDS
check "also after --wait" exits a 1 unreserve disk --wait 3s
check "which it spends waiting for that key" test $((SECONDS - began)) -ge 3
check "and changes nothing" reserved
cp "$LAB_DIR/saved" "$LAB_DIR/a/detour.conf"
check "unreserve removes the reservation while detour runs" exits a 0 unreserve disk --wait 1m
check "a host writes without detour" direct_write

# ---- reserve = manual ---------------------------------------------------------------

for h in a b c; do
    configure "$h" pr manual
    eventually route_is "$h" local
    reload_host "$h" || lab_failed "$h does not reload"
done
check "with manual, all hosts register" eventually says proxy-c pending
check "and the LUN stays unreserved" direct_write
check "reserve reserves it" exits b 0 reserve disk
check "the processes notice" eventually says plugin-a-vm reserved
check "a second reserve changes nothing" exits b 0 reserve disk

# ---- c leaves the cluster -----------------------------------------------------------

# registered - the numbers of the hosts that have a key.
registered() { array keys | grep -oiE 'de7004d...' | cut -c 8- | sort -u | xargs; }
kill_plugin c
kill_proxy c
check "prune succeeds" exits b 0 prune disk
is "and leaves the key of a host that is only down" "$(registered)" "001 002 003"
echo 'hosts = a, b' >>"$LAB_DIR/b/detour.conf"
check "prune succeeds after its removal" exits b 0 prune disk
is "and has removed its keys only" "$(registered)" "001 002"
check "the LUN stays reserved" reserved
configure b pr manual
expect_io a
expect_no_error a

stop_hosts a b
exits a 0 release disk b c || lab_failed "the LUN is not released"
start_proxy a
eventually proxy_is a serving
kill_proxy a
rm "$(control_socket proxy-a)"
mark=$(array log | awk '/^[0-9]/ { n = $1 } END { print n + 1 }')
check "an unreserved LUN with keys is released" exits a 0 release disk b c
is "without being reserved meanwhile" "$(reserves "$mark")" 0
check "--force reserves it although hosts are missing" exits a 0 reserve disk --force
check "which the array confirms" reserved
check "and its log as well" test "$(reserves "$mark")" -gt 0
lab_end
