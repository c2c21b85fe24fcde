# SPDX-License-Identifier: BSD-3-Clause
# Steps for tests of the order of keys, on the kernel hosts a and b and the test array.
# shellcheck shell=bash
#
# In each round the array holds a write of 1 to BLOCK on HELD_PORT.  An abort and every
# LUN RESET wait for that write, and a VM tries to write 2 there meanwhile.

# shellcheck disable=SC2034 # for lab.sh
LAB_HOSTS=(a b) LAB_LUN_CONFIG='switch_limit = 0
failback_after = 1s
failback_max = 1s
failback_jitter = 0' PATIENCE_MS=90000 LAB_START_MS=60000
ABORT_MS=12000 # several tries of a fence time out
BLOCK=1

# await WHAT CONDITION... - a step without which the round proves nothing.  It looks
# rarely, because a program is slow to start on these hosts.
await() {
    local end=$((SECONDS + PATIENCE_MS / 1000))
    until "${@:2}" >/dev/null 2>&1; do
        ((SECONDS < end)) || lab_failed "block $BLOCK, not in time: $1"
        nap 500
    done
}

# paths_failed HOST N
paths_failed() {
    (($(in_host "$1" dmsetup status mpatha | grep -Eo ':[0-9]+ F ' | wc -l) == $2))
}

kernel_gave_up() {
    paths_failed "$1" 2 && [[ $(in_host "$1" cat /sys/block/dm-0/inflight) == *" 0" ]]
}

# lose_san HOST... - until Linux has failed their writes.
lose_san() {
    local h
    for h; do black_hole "$h"; done
    for h; do await "$h gives its paths up" kernel_gave_up "$h"; done
}

# A write shows a path that lacks the key.
is_well() {
    route_is "$1" local && peers_serve "$1" && paths_failed "$1" 0 &&
        VM_HOST=$1 vm "$(writes 1 0)" "$(writes 1 0)" &&
        (($(array keys | grep -c "^$(field "plugin-$1-vm" .lun_status.registration.key)") == 2))
}

recover() {
    local h
    for h in a b; do heal_paths "$h"; done
    for h in a b; do await "$h recovers" is_well "$h"; done
}

# runs HOST BUILD [proxy|plugin]... - restarts these, or both, from that build.
runs() {
    local services=("${@:3}") service
    (($# > 2)) || services=(proxy plugin)
    for service in "${services[@]}"; do
        "stop_$service" "$1" >/dev/null
        BUILD=$2 "start_$service" "$1"
    done
}

is_held() { (($(array held "old$BLOCK-1") + $(array held "old$BLOCK-2") == 1)); }

# hold_write SENDER WRITER - begins a round.  Sets HELD_PORT and OTHER_PORT.
hold_write() {
    local port
    BLOCK=$((BLOCK + 1))
    for port in 1 2; do
        array rule "name=old$BLOCK-$port" "initiator=*:$1" op=write "lba=$((BLOCK * 8))" \
            "port=$port" count=1 hold=before optional=yes >/dev/null
    done
    VM_HOST=$2 vm "signal.alarm(300); $(writes 1 "$BLOCK")" >/dev/null 2>&1 &
    FIRST_WRITER=$!
    await "the array holds a write of $1" is_held
    OTHER_PORT=$((1 + $(array held "old$BLOCK-1")))
    HELD_PORT=$((3 - OTHER_PORT))
    array forget "old$BLOCK-$OTHER_PORT" >/dev/null
}

# slow_abort HOST COMMAND... - the command makes that host send the abort that waits.
slow_abort() {
    array rule "name=abort$BLOCK" "initiator=*:$1" op=pr-out sa=5 count=1 abort=none hold=after >/dev/null
    array rule "name=reset$BLOCK" op=reset abort=none hold=after optional=yes >/dev/null
    "${@:2}"
    await "$1 sends an abort" array_holds "abort$BLOCK" 1
}

# overwrite WRITER - ends a round.  The held write lands after the VM's, or after ABORT_MS.
overwrite() {
    local said=$LAB_DIR/said$BLOCK writer
    {
        tail --pid="$FIRST_WRITER" -s 0.1 -f /dev/null
        VM_HOST=$1 vm "signal.alarm(200); $(writes 2 "$BLOCK"); h.flush()" >"$said" 2>&1
    } &
    writer=$!
    within "$ABORT_MS" test -s "$said"
    array_holds "old$BLOCK-$HELD_PORT" 1 || lab_failed "block $BLOCK: the write has ended early"
    array release "old$BLOCK-$HELD_PORT" >/dev/null
    array forget "reset$BLOCK" >/dev/null
    array release >/dev/null
    wait "$writer"
    [[ $(<"$said") == ok ]] || lab_failed "block $BLOCK: the VM's write ends with: $(<"$said")"
}

# newer_data_stays SITUATION
newer_data_stays() {
    is "$1: the newer data stays" "$(on_lun "$BLOCK")" 2
}

# peer_aborts_own_key CLIENT PEER [COMMAND...] - the client writes through the peer, which
# loses the SAN too.  After the command, one cable of each host returns.  The client
# fences the peer while that host's abort of its own old key waits.
peer_aborts_own_key() {
    lose_san "$1"
    await "$1 fails over" route_is "$1" 'redirected*'
    hold_write "$2" "$1"
    lose_san "$2"
    "${@:3}"
    slow_abort "$2" heal_path "$2" "$OTHER_PORT"
    heal_path "$1" 2
    await "a path of $1 returns" paths_failed "$1" 1
    overwrite "$1"
}
