# SPDX-License-Identifier: BSD-3-Clause
# The loads of `make play', and the pause that each event has cost them.
# shellcheck shell=bash
#
# A pause counts for the latest event before its beginning.

PATIENCE_S=10 # until the prompt returns although I/O waits
EVENTS=()     # the user's commands
ERRORS=0 MISMATCHES=0
declare -A PAUSE_MS # by "EVENT-NUMBER HOST"
declare -A TICKS    # by host: a descriptor of its load's output
declare -A FLOWS    # by host: the load's last tick had completed requests
declare -A CAUSE    # by host: the number of the event for which its present pause counts
declare -A ROUTE    # by host

# loads_resume - on each host that has booted and has a route.
loads_resume() {
    local h fd
    for h in "${LAB_HOSTS[@]}"; do
        if is_on "$h" && [[ ! ${TICKS[$h]-} && $(route_of "$h") == @(local|redirected*) ]]; then
            rm -f "$LAB_DIR/load-$h.out"
            load_start "$h" --rate 200 --depth 4 --keep-on-loss
            exec {fd}<"$LAB_DIR/load-$h.out"
            TICKS[$h]=$fd
        fi
    done
}

# loads_read - takes in the ticks since the last call.
loads_read() {
    local h kind ops stall errors mismatches key
    for h in "${!TICKS[@]}"; do
        while read -ru "${TICKS[$h]}" kind _ _ _ _ ops _ _ _ stall _ _ _ _ _ _ _ errors _ mismatches; do
            [[ $kind == tick ]] || continue
            [[ ${FLOWS[$h]-} == 0 ]] || CAUSE[$h]=${#EVENTS[@]}
            FLOWS[$h]=$((ops > 0))
            key="${CAUSE[$h]} $h"
            ((stall < ${PAUSE_MS[$key]-0})) || PAUSE_MS[$key]=$stall
            ERRORS=$((ERRORS + errors)) MISMATCHES=$((MISMATCHES + mismatches))
        done
    done
}

# load_finish HOST - fails unless its load ends without an error or wrong data.
load_finish() {
    local status=0 fd=${TICKS[$1]-} input=${LAB_LOAD[$1]-}
    [[ $fd ]] || return 0
    echo end >&"$input"
    load_ended "load-$1" 30000 || status=1
    loads_read
    exec {fd}<&- {input}>&-
    unset "TICKS[$1]" "FLOWS[$1]"
    ((status == 0 || ERRORS + MISMATCHES > 0)) || ERRORS=1
    return $status
}

routes_read() {
    local h
    for h in "${LAB_HOSTS[@]}"; do
        ROUTE[$h]=off
        ! is_on "$h" || ROUTE[$h]=$(route_of "$h")
        ROUTE[$h]=${ROUTE[$h]/redirected/through}
    done
}

routes_text() {
    echo "a: ${ROUTE[a]}, b: ${ROUTE[b]}, c: ${ROUTE[c]}"
}

all_local() {
    local h
    for h in "${LAB_HOSTS[@]}"; do
        [[ ${ROUTE[$h]} == local ]] && paths_are "$h" 'good good' && peers_serve "$h" || return 1
    done
}

# event_begin TITLE
event_begin() {
    loads_read
    routes_read
    EVENTS+=("$1")
}

# pause_text EVENT-NUMBER HOST
pause_text() {
    local ms=${PAUSE_MS[$*]-}
    [[ $ms ]] || { echo - && return; }
    ms=$((ms + 5))
    printf '%d.%02d s\n' $((ms / 1000)) $((ms % 1000 / 10))
}

# is_interrupted - has the user pressed Ctrl-C?  Nothing else arrives during a command.
is_interrupted() {
    read -t 0 -u 3
}

# event_watch SECONDS [CONDITION] - shows the changes of route for that long, and further until
# all I/O flows and the condition holds.  Then prints the pauses of the latest event, or those
# that had begun before it and were longer.
event_watch() {
    local h begin ms=0 shown line='' event
    local -A earlier
    begin=$(now_ms) shown=$(routes_text)
    for h in "${LAB_HOSTS[@]}"; do
        [[ ${FLOWS[$h]-} != 0 ]] || earlier[$h]=${CAUSE[$h]}
    done
    until is_interrupted; do
        nap 100
        routes_read
        loads_read
        ms=$(($(now_ms) - begin))
        if [[ $(routes_text) != "$shown" ]]; then
            shown=$(routes_text)
            printf '%5d.%d s  %s\n' $((ms / 1000)) $((ms % 1000 / 100)) "$shown"
        fi
        ((ms >= $1 * 1000)) || continue
        ((ms < PATIENCE_S * 1000)) || break
        [[ ${FLOWS[*]} == *0* ]] || ! "${2-true}" || break
    done
    for h in "${LAB_HOSTS[@]}"; do
        if [[ ${FLOWS[$h]-} == 0 ]]; then
            line+="$h $(pause_text "${CAUSE[$h]}" "$h") and still waiting, "
        else
            event=${#EVENTS[@]}
            ((${PAUSE_MS["${earlier[$h]-} $h"]-0} <= ${PAUSE_MS["$event $h"]-0})) || event=${earlier[$h]}
            line+="$h $(pause_text "$event" "$h"), "
        fi
    done
    echo "longest pause: ${line%, }; $ERRORS errors, $MISMATCHES mismatches"
}

pauses_table() {
    local n format='%-32s %9s %9s %9s\n'
    ((${#EVENTS[@]} > 0)) || { echo "Nothing has happened yet. Try: cut a path" && return; }
    loads_read
    # shellcheck disable=SC2059 # the format is ours
    {
        printf "$format" "longest pause after" "${LAB_HOSTS[@]}"
        for ((n = 1; n <= ${#EVENTS[@]}; n++)); do
            printf "$format" "${EVENTS[n - 1]}" "$(pause_text $n a)" "$(pause_text $n b)" "$(pause_text $n c)"
        done
    }
}
