#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: namespaces
# detourctl drill, and the record of incidents.
#
# Goal: a drill passes only if each peer has fenced this host.  It aborts no write, is no
# flapping, and ends on the local paths whatever happens.  Each incident leaves one line.
# Timeline: a has two plugins.  Drills pass, are refused, fail and are killed.  Then a
# loses its paths, and its plugin is restarted.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$LAB_TOP/tests/array/san.sh"
LAB_LUN_CONFIG=${LAB_LUN_CONFIG/switch_limit = 0/switch_limit = 10}

CTL=("$BUILD/detourctl" --config "$LAB_DIR/a/detour.conf")
drill() { in_host a "${CTL[@]}" drill --yes "$LAB_LUN" "$@" </dev/null; }
is_calm() {
    ctl a status >/dev/null && peers_serve a && peers_serve b &&
        [[ $(field plugin-a-second 'all(.peers[]; .state == "ready")') == true ]]
}
preempts() { array preempts | wc -l; }
# incidents JQ - of a's first plugin.
incidents() {
    in_host a "${CTL[@]}" events --client vm --json |
        jq -er "[.events[] | select(.what == \"incident\")] | $1"
}

lab_up
start_hosts
start_plugin a second
load_start a --depth 4 --rate 100
eventually is_calm
is "a start is no incident" "$(incidents length)" 0

check_fails "over iscsi://, a drill needs consent to its resets" 'LUN RESET was not confirmed' \
    in_host a "${CTL[@]}" drill "$LAB_LUN" </dev/null
result=$(drill --json)
is "a drill passes" "$? $(jq -r '.result, .reason, (.steps[] | .peer + ":" + .step)' <<<"$result" | xargs)" \
    "0 passed null $(echo {b,c}:{failover,io,failback})"
is "each peer has fenced" "$(array preempts | grep -o ':[bc]\b' | sort -u | xargs)" ":b :c"
is "the other plugin had left before" "$(grep -c 'incident.*drill.*fenced none' "$LAB_DIR/log/plugin-a-second")" 2
is "it is no flapping" "$(field plugin-a-vm .route.hour_switches)" 0
is "events shows both rounds" "$(incidents '.[] | .cause, .peers, .fenced' | xargs)" "drill b a drill c a"

count=$(preempts)
check_fails "an unknown peer is refused" 'refused.*no standby peer' drill x
eventually is_calm
ctl b redirect "$LAB_LUN" a >&2
check_fails "so is a host that carries a peer" 'refused.*carries the I/O of b' drill
ctl b return "$LAB_LUN" >&2
eventually is_calm
ctl b redirect "$LAB_LUN" c >&2
check_fails "and a redirected host, without any detour-health" 'refused.*host b is not healthy' drill
ctl b return "$LAB_LUN" >&2
ctl c drain >&2
eventually peer_says a c draining
check_fails "and a cluster with a drained peer" 'refused.*not ready' drill b
is "with status 2" "$(drill >&2; echo $?)" 2
check_fails "also in a dry run" 'refused.*not ready' drill --dry-run
ctl c undrain >&2
eventually is_calm
is "a dry run only looks for such reasons" "$(drill --json --dry-run | jq -r .result)" possible
is "none of these has fenced" "$(preempts)" "$count"

eventually is_calm
array rule op=pr-out sa=5 sense=5/24/00 >&2
array rule op=pr-out sa=4 sense=5/24/00 >&2
result=$(drill)
is "it fails if the array refuses to fence" "$? $(grep -c 'failed.*cannot fence a' <<<"$result")" "1 1"
is "and the host is back" "$(route_of a)" local
array forget all >&2

eventually is_calm
count=$(preempts)
array rule op=write 'initiator=*:b' sense=7/27/00 >&2
check_fails "it fails if the peer cannot write" 'failed.*refuses the writes of b' drill b
is "before any fence" "$(preempts)" "$count"
array forget all >&2

eventually is_calm
lab_start drill a "${CTL[@]}" drill --yes "$LAB_LUN" b
expect_route a "redirected b"
lab_kill drill KILL
expect_route a local 60000
check "the host has recovered from a killed drill" eventually is_calm
is "still no flapping" "$(field plugin-a-vm .route.hour_switches)" 0
eventually incidents 'last.duration_s > 20' >&2

array rule op=write 'initiator=*:b' sense=7/27/07 >&2
check_fails "a peer's first error ends the drill" 'failed.*the peer reported an error' drill b
is "on the local paths, and the VM has not got it" "$(route_of a) $(load_errors a)" "local 0"
array forget all >&2

eventually is_calm
drill_b() { in_host b "$BUILD/detourctl" --config "$LAB_DIR/b/detour.conf" drill --yes "$LAB_LUN" a; }
check "without a VM's write, a drill says what it has not tested" \
    grep 'passed.*not tested: writing data through a' <(drill_b)
eventually is_calm
is "of two drills at once, one is refused" \
    "$({ drill b & drill_b; wait $!; } | grep -oE 'drill (passed|failed|refused)' | sort | xargs)" "drill passed drill refused"

eventually is_calm
count=$(incidents length)
black_hole a
expect_route a "redirected *"
heal_paths a
expect_route a local
check "a failover is one incident" eventually incidents \
    "length == $count + 1 and (last | .peers != \"\" and .cause != \"drill\" and .longest_wait_ms > 100)"
is "each has one line in the log" "$(grep -c 'incident at' "$LAB_DIR/log/plugin-a-vm")" $((count + 1))
expect_no_error a

kill_plugin a
nap 3000 # the pause that is measured
start_plugin a
check "a restart keeps them, and adds its own pause" eventually incidents \
    "length == $count + 2 and (last | (.cause | test(\"restart\")) and .longest_wait_ms >= 3000)"

for h in a b c; do black_hole $h; done
lab_start reader a qemu-io -r -f raw -c 'read 0 4k' "$(uri a)"
has_waited() { (($(status plugin-a-vm queue.oldest_held_ms) >= 6000)); }
eventually has_waited
kill_plugin a
for h in a b c; do heal_paths $h; done
nap 3000
start_plugin a
check "the waits before and during a restart add up" eventually incidents 'last.longest_wait_ms >= 9000'
is "a pattern is no LUN's name" "$(in_host a "${CTL[@]}" events '*' 2>&1 | grep -c incident)" 0
diag "$(in_host a "${CTL[@]}" events | grep incident)"
lab_end
