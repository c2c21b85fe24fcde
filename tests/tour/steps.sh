# SPDX-License-Identifier: BSD-3-Clause
# The tour's faults, and its table.  A fault of one host hits a and the plain host.
# shellcheck shell=bash
#
# A step fails on an I/O error, on wrong data, or if a host does not recover.  Pauses are
# only reported.

OUTAGE_S=18
STEPS=(quiet one_path one_port all_paths trims plugin_restart dead_host reboot)
DETOUR_STEPS=(trims plugin_restart dead_host reboot) # the plain host takes no part
declare -A TITLE=(
    [quiet]="none"
    [one_path]="one path of one host is silent for $OUTAGE_S s"
    [one_port]="one array port is silent for $OUTAGE_S s"
    [all_paths]="all paths of one host are silent for $OUTAGE_S s"
    [trims]="trims and zeroes, also during a manual redirect"
    [plugin_restart]="the plugin restarts"
    [dead_host]="a host dies, is fenced, and boots"
    [reboot]="a host crashes and boots"
)
declare -A PAUSE_MS # by "TITLE HOST"
LOADED=()           # the hosts that take the steps
VICTIMS=()          # those of them that a fault of one host hits

step_quiet() {
    nap 5000
}

step_one_path() {
    local h
    for h in "${VICTIMS[@]}"; do cut_path "$h" 1; done
    nap ${OUTAGE_S}000
    for h in "${VICTIMS[@]}"; do heal_path "$h" 1; done
}

step_one_port() {
    cut_path san 1
    nap ${OUTAGE_S}000
    heal_path san 1
}

# On a busy machine, a may be between two peers at any given moment.
step_all_paths() {
    local h outage
    for h in "${VICTIMS[@]}"; do black_hole "$h"; done
    sleep $OUTAGE_S &
    outage=$!
    nap $((OUTAGE_S - 5))000
    [[ ${VICTIMS[0]} == plain ]] || check "a has failed over" within 5000 route_is a 'redirected*'
    wait $outage
    for h in "${VICTIMS[@]}"; do heal_paths "$h"; done
}

# trim_and_zero PATTERN - on a; b must see the zeroes, and the data around them.
trim_and_zero() {
    vm_io a "write -P $1 16M 7M" 'write -z -u 17M 1M' 'write -z 19M 1M' 'discard 21M 1M' \
        'discard 23M 9M' &&
        vm_io b "read -P $1 "{16,18,20,22}"M 1M" "read -P 0 "{17,19}"M 1M"
}

step_trims() {
    check "trims and zeroes work on the local paths" trim_and_zero 1
    check "a redirect is accepted" admin a redirect "$LAB_LUN"
    expect_route a 'redirected*'
    check "trims and zeroes work through a peer" trim_and_zero 2
    check "a return is accepted" admin a return "$LAB_LUN"
}

step_plugin_restart() {
    stop_plugin a
    start_plugin a
}

# crash - host a loses power under load.  Its load keeps the history of what was
# acknowledged, and sees its connection end.
crash() {
    local load=${LAB_PID[blockcheck-a]}
    unset 'LAB_PID[blockcheck-a]'
    power_off a
    CRASHED_LOAD=$load
    kill -TERM "$load"
    ss --kill dst "$(address a admin)" >/dev/null 2>&1 # or it waits for a timeout
}

boot() {
    power_on a || lab_failed "a does not boot"
    host_up a
    wait "$CRASHED_LOAD"
}

step_dead_host() {
    local began=$SECONDS
    crash
    check "detourctl gone allows a restart of its VMs" ask_gone b a --wait 3m
    GONE_S=$((SECONDS - began))
    boot
}

step_reboot() {
    crash
    boot
}

blockcheck_range() {
    local -A mib=([a]=1 [b]=2 [c]=3 [plain]=4)
    echo --range "${mib[$1]}m+256k"
}

# judge_load TITLE HOST - stops its load and notes the pause.  Another host reads the result.
judge_load() {
    local log=$LAB_DIR/log/blockcheck-$2
    local -A reader=([a]=b [b]=c [c]=a)
    if [[ ! ${LAB_PID[blockcheck-$2]-} ]]; then
        : # the host has crashed
    elif blockcheck_stop "$2"; then
        PAUSE_MS[$1 $2]=$(sed -n '$s/.*longest stall \([0-9]*\) ms/\1/p' "$log")
        pass "$2: $(tail -n 1 "$log")"
    else
        PAUSE_MS[$1 $2]=failed
        [[ $2 == plain ]] || fail "$2 sees no error and no wrong data"
        diag "$2: $(tail -n 60 "$log")"
    fi
    [[ $2 == plain ]] || check "${reader[$2]} reads what $2 wrote" timeout 120 \
        "$BUILD/tests/tools/blockcheck" --verify-only --judge "$LAB_DIR/blockcheck-$2.history" \
        "$(uri "${reader[$2]}")"
}

# under_load TITLE COMMAND...
under_load() {
    local h
    diag "$(date +%T) event: $1"
    for h in "${LOADED[@]}"; do
        rm -f "$LAB_DIR/log/blockcheck-$h" "$LAB_DIR/blockcheck-$h.history"
        blockcheck_start "$h" --unit "${SECTORS%/*}" --rate "$RATE" --threads 1 --depth 4 --apart
    done
    nap 1500
    "${@:2}"
    for h in "${LOADED[@]}"; do
        check "$h recovers" eventually recovered "$h"
    done
    nap 3000
    for h in "${LOADED[@]}"; do judge_load "$1" "$h"; done
}

# take_steps HOST... - before_STEP and after_STEP run without load, if they exist.
take_steps() {
    local step event
    LOADED=("$@")
    mapfile -t VICTIMS < <(printf '%s\n' "$@" | grep -xE 'a|plain')
    for step in "${STEPS[@]}"; do
        LOADED=("$@")
        [[ " ${DETOUR_STEPS[*]} " != *" $step "* ]] ||
            mapfile -t LOADED < <(printf '%s\n' "$@" | grep -vx plain)
        ((${#LOADED[@]} > 0)) || continue
        ! declare -F "before_$step" >/dev/null || "before_$step"
        under_load "${TITLE[$step]}" "step_$step"
        ! declare -F "after_$step" >/dev/null || "after_$step"
    done
    LOADED=("$@")
    for event in "${EVENTS[@]}"; do
        under_load "${event%%=*}" check "the event's command succeeds" outside "${event#*=}"
    done
}

# cell TITLE HOST... - the longest of their pauses.
cell() {
    local h
    for h in "${@:2}"; do echo "${PAUSE_MS[$1 $h]-}"; done | awk '
        /failed/ { failed = 1 }
        /[0-9]/ && $1 >= ms { ms = $1; text = sprintf("%.1f s ", ms / 1000) }
        END { print failed ? "**failed** " : text }'
}

print_table() {
    local step title titles=()
    for step in "${STEPS[@]}"; do titles+=("${TITLE[$step]}"); done
    printf '\n%s\n' "Longest pause of a VM. Sectors: $SECTORS bytes. Driver: $DRIVER."
    grep -v '^#' "$LAB_DIR/a/state/arrays"
    printf '%s\n' '' '| event | plain multipath | detour | the other detour hosts |' '|---|---|---|---|'
    for title in "${titles[@]}" "${EVENTS[@]%%=*}"; do
        echo "| $title | $(cell "$title" plain)| $(cell "$title" a)| $(cell "$title" b c)|"
    done
    [[ ! ${GONE_S-} ]] || printf '\n%s\n' "The dead host's VMs could be restarted after $GONE_S s."
}
