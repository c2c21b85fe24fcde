# SPDX-License-Identifier: BSD-3-Clause
# The soak's events.  Each begins in a healthy cluster, and repairs what it breaks.
# Draw from RANDOM only in the main shell, because a subshell has another seed.
# shellcheck shell=bash

# By the host that runs the database.  No event may restart a process of the survivor.
SURVIVOR_EVENTS=(paths_fail peer_loses_paths proxy_crashes proxy_restarts)
VICTIM_EVENTS=(plugin_crashes plugin_restarts)
COMMON_EVENTS=(one_path_fails network_fails san_fails array_stalls drill)
# shellcheck disable=SC2034 # for the options
ALL_EVENTS=("${SURVIVOR_EVENTS[@]}" "${VICTIM_EVENTS[@]}" "${COMMON_EVENTS[@]}" database_moves host_dies)
HELD=0 HOLD_LIMIT_MS=
[[ $TRANSPORT != fc ]] || HOLD_LIMIT_MS=8000 # for the gateway of tests/lib/fc.sh
SENDER= # the host whose paths carry the database's writes

rule() {
    must "the array refuses a rule" array rule "$@"
}

holds_writes() {
    (($(array held trap) > 0))
}

# catches_writes MS - a condition.  On a busy machine, the route can change at any time.
catches_writes() {
    local held
    if route_is "$PRIMARY" local; then SENDER=$PRIMARY; else is_redirected || return; fi
    array rule name=trap op=write "initiator=*:$SENDER" hold=before ${1:+"for=$1"}
    within 10000 holds_writes
    nap 500 # so that a commit is among them
    array forget trap
    held=$(array held trap) && ((held > 0)) && HELD=$((HELD + held))
}

# hold_writes [MS] - the array keeps the database's next writes, unexecuted.  Sets SENDER.
hold_writes() {
    await "the array holds no write" catches_writes "${1-$HOLD_LIMIT_MS}"
}

# release_late - a held write that no fence has aborted lands on newer data.
release_late() {
    await_commits
    array release trap >/dev/null
}

is_redirected() {
    [[ $(route_of "$PRIMARY") =~ ^redirected\ (.+) ]] && SENDER=${BASH_REMATCH[1]}
}

fail_over() {
    black_hole "$PRIMARY"
    await "$PRIMARY does not fail over" is_redirected
    await_commits
    await "$PRIMARY does not stay redirected" is_redirected
    say "  redirected through $SENDER"
}

maybe_fail_over() {
    ((RANDOM % 2)) || fail_over
}

paths_fail() {
    hold_writes
    fail_over
    release_late
    heal_paths "$PRIMARY"
}

peer_loses_paths() {
    fail_over
    hold_writes
    black_hole "$SENDER"
    release_late
    heal_paths "$SENDER"
    heal_paths "$PRIMARY"
}

proxy_crashes() {
    fail_over
    hold_writes
    kill_proxy "$SENDER"
    release_late
    start_proxy "$SENDER"
    heal_paths "$PRIMARY"
}

# stop_cleanly NAME
stop_cleanly() {
    stop "$1"
    ((TAP_FAILED == 0)) || lab_failed "$1 does not stop cleanly"
}

proxy_restarts() {
    fail_over
    stop_cleanly "proxy-$SENDER"
    start_proxy "$SENDER"
    await_commits
    heal_paths "$PRIMARY"
}

# The new plugin may wait for the held writes, so the array releases them by itself.
plugin_crashes() {
    maybe_fail_over
    hold_writes $((3000 + RANDOM % 5000))
    kill_plugin "$PRIMARY"
    start_plugin "$PRIMARY"
    release_late
    heal_paths "$PRIMARY"
}

plugin_restarts() {
    maybe_fail_over
    stop_cleanly "plugin-$PRIMARY-vm"
    start_plugin "$PRIMARY"
    await_commits
    heal_paths "$PRIMARY"
}

# No write is held: dm-multipath would resend it without a fence, as it does without detour.
one_path_fails() {
    local path=$((1 + RANDOM % 2))
    cut_path "$PRIMARY" $path
    nap $((RANDOM % 15000))
    await_commits
    heal_path "$PRIMARY" $path
}

network_fails() {
    local network=$((1 + RANDOM % 2))
    fail_over
    cut_network "$PRIMARY" $network
    await_commits
    heal_network "$PRIMARY" $network
    heal_paths "$PRIMARY"
}

# All hosts lose all paths.  A single path of one host returns first.
san_fails() {
    local host
    hold_writes
    for host in "${LAB_HOSTS[@]}"; do black_hole "$host"; done
    nap $((8000 + RANDOM % 15000))
    heal_path "${LAB_HOSTS[RANDOM % ${#LAB_HOSTS[@]}]}" $((1 + RANDOM % 2))
    release_late
    for host in "${LAB_HOSTS[@]}"; do heal_paths "$host"; done
}

array_stalls() {
    rule name=stall hold=before
    nap $((1000 + RANDOM % 7000))
    array forget stall >/dev/null
    array release stall >/dev/null
}

# A drill is refused or fails if a peer is slow for a moment, so it may be repeated.
passes_drill() {
    admin "$PRIMARY" drill "$LAB_LUN" --yes &>>"$LAB_DIR/log/drills"
}

drill() {
    must "the reload fails" admin "$PRIMARY" reload
    await "no drill passes" passes_drill
}

database_moves() {
    database_move "${VICTIMS[RANDOM % ${#VICTIMS[@]}]}"
    clients_start
}

host_dies() {
    local dead=$PRIMARY
    maybe_fail_over
    if [[ $DEFECT == loses-writes ]]; then
        rule name=defect op=write status=good do=no
        await "the database makes no progress" commits_reach $(($(commits) + 5))
    else
        hold_writes
    fi
    power_off "$dead" 2>>"$LAB_DIR/log/steps"
    clients_stop
    [[ $DEFECT != loses-writes ]] || array forget defect >/dev/null
    must "detourctl gone fails" admin "$SURVIVOR" gone "$dead" --wait 5m
    database_start "$SURVIVOR"
    check_data
    clients_start
    release_late
    power_on "$dead" || lab_failed "$dead does not boot"
    services_up "$dead"
}
