#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: namespaces idle
# SIGTERM while every request hangs.
#
# Goal: the plugin and the proxy end within 2 s whatever the array does, and
# what starts after them finds every acknowledged write.  A LUN that registers for
# longer than that keeps no other one from its clean end.
# Timeline: 0 the array freezes with requests under way; when some have waited
# for 0.4 s, SIGTERM; <= 2 s later both are gone; the array thaws; both start again and serve.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"

# The runtime of tsan itself waits as a process ends.
EXIT_MS=0
[[ ${SANITIZE-} != *thread* ]] || EXIT_MS=2000

# ends_within MS NAME - SIGTERM to the program; a check of the time it takes.
ends_within() {
    local begin pid=${LAB_PID[$2]}
    begin=$(now_ms)
    kill -TERM "$pid"
    within $(($1 + 3000)) gone "$2"
    at_most "$2 ends" $(($(now_ms) - begin)) $(($1 + EXIT_MS))
    kill -KILL "$pid" 2>/dev/null
    wait "$pid" 2>/dev/null
    is "$2 ends with status" $? 0
    unset "LAB_PID[$2]"
}

# hangs HOST MS - a condition: a request of its VM has waited for so long.
hangs() {
    (($(field "plugin-$1-vm" \
        '.queue | [.oldest_inflight_ms, .oldest_held_ms] | max') >= $2))
}

# One host less has to end: a writes locally, b through c.
lab_up
start_hosts
black_hole b
expect_route b "redirected *"
peer=$(route_of b)
peer=${peer#redirected }
load_start a --keep-on-loss
load_start b --keep-on-loss
expect_io a
expect_io b

freeze_san
for h in a b; do
    check "requests of $h hang" eventually hangs "$h" 400
done
ends_within 2000 plugin-a-vm
ends_within 2000 "proxy-$peer"
ends_within 2000 plugin-b-vm
load_stop a
load_stop b
thaw_san
heal_paths b
for h in a b; do
    start_plugin "$h"
done
start_proxy "$peer"
expect_route a local
expect_route b local
check "the proxy serves again" eventually proxy_is "$peer" serving
for h in a b; do
    load_start "$h"
    expect_io "$h"
    expect_no_error "$h"
done

# ---- one LUN registers meanwhile ---------------------------------------------

truncate -s 1M "$LAB_DIR/slow"
san_lun 2
LAB_LUN_CONFIG="
[lun slow]
device = $LAB_DIR/slow
fence = drain

[lun other]
device = $(lun_device 2)"
stop_proxy "$peer"
host_config "$peer"
exec {held}>"$LAB_RUN/$peer/slow.lock"
flock "$held"
start_proxy "$peer"

# share_is LUN STATE SECONDS - a condition: for at least so long.
share_is() {
    [[ $(field "proxy-$peer" ".luns[] | select(.lun == \"$1\") |
        .state == \"$2\" and .since_s >= $3") == true ]]
}

check "the proxy serves one LUN" eventually share_is other serving 0
check "and takes long to register another" eventually \
    share_is slow registering 2.5
check "again" eventually share_is slow waiting 0
check "and again" eventually share_is slow registering 0
ends_within 2500 "proxy-$peer"
# first_key FILE - of the newer slot
first_key() {
    tr -d '\0' <"$1" | awk '/^detour-keys/ && $2 >= n { n = $2; getline key }
        END { print key }'
}
is "its successor has nothing to fence on the LUN that was served" \
    "$(first_key "$LAB_DIR/$peer/state/other.proxy.keys")" 0000000000000000
lab_end
