# SPDX-License-Identifier: BSD-3-Clause
# The soak's hosts and their detour services.
# shellcheck shell=bash disable=SC2034 # the lab reads its settings

SURVIVOR=a # its processes are never restarted, so their growth can be measured
VICTIMS=(b c)
LAST_EPOCH=$((0x3FFFFF)) # key_next_epoch() wraps after it

# The manual's timers, but a short hold-down and no flap damping.
KERNEL_POLLING='' LAB_FAST_IO_FAIL=5
LAB_LUN_CONFIG=$'failback_after = 1s\nfailback_max = 2s\nfailback_jitter = 100ms\nswitch_limit = 0'
LAB_SOCKET=both LAB_LUN_SIZE=$((1024 + MINUTES / 4))M
PATIENCE_MS=300000 LAB_START_MS=$PATIENCE_MS # the machine may be busy

# must FAILURE COMMAND... - logs its output, and ends the run unless it succeeds.
must() {
    local output status
    output=$("${@:2}" 2>&1)
    status=$?
    printf '%(%T)T %s\n%s\n' -1 "${*:2}" "$output" >>"$LAB_DIR/log/steps"
    ((status == 0)) || lab_failed "$1 (exit status $status)"$'\n'"$(tail -n 5 <<<"$output")"
}

# await FAILURE CONDITION... - asks seldom, because each question costs a host CPU time.
await() {
    local end=$((SECONDS + PATIENCE_MS / 1000))
    until "${@:2}" &>/dev/null; do
        check_processes
        ((SECONDS < end)) || lab_failed "$1 within $((PATIENCE_MS / 1000)) s"
        nap 1000
    done
}

# limited COMMAND... - so that a hung device cannot hang the run.
limited() {
    timeout --foreground --signal KILL $((600 + MINUTES)) "$@"
}

# on HOST STEP ARGUMENT... - a function of the script "host".
on() {
    limited "$AGENT" run "$(kernel_agent "$1")" "$SOAK/host" "${@:2}"
}

# admin HOST ARGUMENT... - detourctl with that host's configuration.
admin() {
    limited "$AGENT" run "$(kernel_agent "$1")" "$BUILD/detourctl" \
        --config "$LAB_DIR/$1/detour.conf" "${@:2}"
}

services_up() {
    local config=(--config "$LAB_DIR/$1/detour.conf")
    must "$1 cannot be prepared" on "$1" prepare
    start_proxy "$1"
    start_plugin "$1"
    lab_start "health-$1" "$1" "$BUILD/detour-health" "${config[@]}"
    lab_start "device-$1" "$1" "$BUILD/detour-device" "${config[@]}" --driver ublk \
        --socket "$(socket "$1")" "$LAB_LUN"
    await "$1 gets no block device" in_host "$1" test -b "/dev/detour/$LAB_LUN"
}

cluster_up() {
    local host
    lab_up
    array set tas on
    for host in "${LAB_HOSTS[@]}"; do
        printf '%08d\n' $((LAST_EPOCH - 2)) >"$LAB_DIR/$host/state/$LAB_LUN.epoch"
        services_up "$host"
    done
    await_recovery
    await "the LUN is not reserved" none_pending
}

has_recovered() {
    route_is "$1" local && paths_are "$1" 'good good' && peers_serve "$1" &&
        in_host "$1" "$LAB_TOP/tests/harm/disks" active 2
}

await_recovery() {
    local host
    for host in "${LAB_HOSTS[@]}"; do
        await "$host does not recover" has_recovered "$host"
    done
}

# check_processes - none has exited by itself.  A database client exits at its first error.
check_processes() {
    local name
    for name in "${!LAB_PID[@]}"; do
        running "$name" || lab_failed "$name has exited"$'\n'"$(tail -n 5 "$LAB_DIR/log/$name")"
    done
}

# epoch_of HOST - in the key that the array has (lun/keys/key.h).
epoch_of() {
    local prefix
    printf -v prefix 'de70...%03x' "$(host_number "$1")"
    [[ $(array keys) =~ $prefix(.{6}) ]] && echo $((16#${BASH_REMATCH[1]}))
}

failovers() {
    cat "$LAB_DIR"/log/plugin-* | grep -c -- '-> redirected'
}
