# SPDX-License-Identifier: BSD-3-Clause
# The tour's faults, and its table.  A fault of one host hits a and the plain host.
# shellcheck shell=bash
#
# A step fails on an I/O error, on wrong data, or if a host does not recover.  Pauses,
# failovers and closed connections are only reported.

OUTAGE_S=18
STEPS=(quiet one_path one_port all_paths overload overload_loss trims plugin_restart dead_host reboot)
DETOUR_STEPS=(trims plugin_restart dead_host reboot) # the plain host takes no part
declare -A TITLE=(
    [quiet]="none"
    [one_path]="one path of one host is silent for $OUTAGE_S s"
    [one_port]="one array port is silent for $OUTAGE_S s"
    [all_paths]="all paths of one host are silent for $OUTAGE_S s"
    [overload]="each host overloads one LUN"
    [overload_loss]="one host loses all paths for $OUTAGE_S s of an overload"
    [trims]="trims and zeroes, also during a manual redirect"
    [plugin_restart]="the plugin restarts"
    [dead_host]="a host dies, is fenced, and boots"
    [reboot]="a host crashes and boots"
)
declare -A READER=([a]=b [b]=c [c]=a)
declare -A PAUSE_MS # by "TITLE VM"; a VM is called HOST, or HOST-NTH
declare -A REACTIONS # by TITLE: its last cells in the table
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

slow_array() {
    outside "$SLOW_ARRAY"
}

load_region() {
    local -A mib=([a]=8 [b]=16 [c]=24 [plain]=8)
    echo --offset "${mib[$1]}m" --size 8m --seed "$(host_number "$1")" --state "$LAB_DIR/load-$1.state"
}

# overload COMMAND... - meanwhile, one more VM on each host keeps 128 requests in flight.
# qemu-nbd takes 16 from each connection.
overload() {
    local h slow
    slow_array >>"$LAB_DIR/log/slow-array" 2>&1 &
    slow=$!
    rm -f "$LAB_DIR"/load-*.state
    for h in "${LOADED[@]}"; do load_start "$h" --connections 8 --depth 128 --writes 90; done
    "$@"
    wait $slow
    is "the command that slows the array succeeds" $? 0
    for h in "${LOADED[@]}"; do echo end >&"${LAB_LOAD[$h]}"; done
    for h in "${LOADED[@]}"; do
        load_ended "load-$h" "$PATIENCE_MS" || [[ $h == plain ]]
        is "the heavy load of $h ends without an error or wrong data" $? 0
        diag "$(load_value "$h" total ops) requests; the slowest took $(load_value "$h" total slowest_ms) ms"
        [[ $h == plain ]] || check "${READER[$h]} reads what it wrote" load_check "$h" "${READER[$h]}"
    done
}

lose_paths_soon() {
    local h
    nap 8000
    for h in "${VICTIMS[@]}"; do black_hole "$h"; done
    nap ${OUTAGE_S}000
    for h in "${VICTIMS[@]}"; do heal_paths "$h"; done
}

step_overload() {
    overload true
}

step_overload_loss() {
    overload lose_paths_soon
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

# crash - host a loses power under load.  Its loads keep the history of what was
# acknowledged, and see their connections end.
crash() {
    local name
    CRASHED_LOADS=()
    for name in "${!LAB_PID[@]}"; do
        [[ $name == blockcheck-a* ]] || continue
        CRASHED_LOADS+=("${LAB_PID[$name]}")
        unset "LAB_PID[$name]"
    done
    power_off a
    kill -TERM "${CRASHED_LOADS[@]}"
    ss --kill dst "$(address a admin)" >/dev/null 2>&1 # or they wait for a timeout
}

boot() {
    power_on a || lab_failed "a does not boot"
    host_up a
    wait "${CRASHED_LOADS[@]}"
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

start_load() {
    local vm=$1${NTH:+-$NTH}
    rm -f "$LAB_DIR/log/blockcheck-$vm" "$LAB_DIR/blockcheck-$vm.history"
    blockcheck_start "$vm" --unit "${SECTORS%/*}" --rate "$RATE" --threads 1 --depth 16 --apart
}

# judge_load HOST TITLE - stops its load and notes the pause.  Another host reads the result.
judge_load() {
    local vm=$1${NTH:+-$NTH}
    local log=$LAB_DIR/log/blockcheck-$vm
    if [[ ! ${LAB_PID[blockcheck-$vm]-} ]]; then
        : # the host has crashed
    elif blockcheck_stop "$vm"; then
        PAUSE_MS[$2 $vm]=$(sed -n '$s/.*longest stall \([0-9]*\) ms/\1/p' "$log")
        pass "$vm: $(tail -n 1 "$log")"
    else
        PAUSE_MS[$2 $vm]=failed
        [[ $1 == plain ]] || fail "$vm sees no error and no wrong data"
        diag "$vm: $(tail -n 60 "$log")"
    fi
    [[ $1 == plain ]] || check "${READER[$1]} reads what $vm wrote" timeout 120 \
        "$BUILD/tests/tools/blockcheck" --verify-only --judge "$LAB_DIR/blockcheck-$vm.history" \
        "$(uri "${READER[$1]}")"
}

# count_logged TEXT - by all plugins and proxies.
count_logged() {
    cat "$LAB_DIR"/log/{plugin,proxy}-* 2>/dev/null | grep -cF -- "$1"
}

failovers() { count_logged '-> redirected'; }
closings() { count_logged 'closed its iSCSI connection'; }

# under_load TITLE COMMAND...
under_load() {
    local h before=("$(failovers)" "$(closings)")
    diag "$(date +%T) event: $1"
    for h in "${LOADED[@]}"; do each_lun start_load "$h"; done
    nap 1500
    "${@:2}"
    for h in "${LOADED[@]}"; do
        check "$h recovers" eventually recovered "$h"
    done
    nap 3000
    for h in "${LOADED[@]}"; do each_lun judge_load "$h" "$1"; done
    REACTIONS[$1]="$(($(failovers) - before[0])) | $(($(closings) - before[1]))"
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

# cell TITLE VM... - the longest of their pauses.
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
    printf '\n%s\n' "Longest pause of a VM. LUNs: $((1 + ${#MORE_LUNS[@]})). Sectors: $SECTORS bytes. Driver: $DRIVER."
    grep -v '^#' "$LAB_DIR/a/state/arrays"
    printf '%s\n' '' '| event | plain multipath | detour | the other detour hosts | failovers | closed connections |' \
        '|---|---|---|---|---|---|'
    for title in "${titles[@]}" "${EVENTS[@]%%=*}"; do
        echo "| $title | $(cell "$title" plain)| $(cell "$title" a{,-{2..8}})| $(cell "$title" {b,c}{,-{2..8}})|" \
            "${REACTIONS[$title]} |"
    done
    [[ ! ${GONE_S-} ]] || printf '\n%s\n' "The dead host's VMs could be restarted after $GONE_S s."
}
