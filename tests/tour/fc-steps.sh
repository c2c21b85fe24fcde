# SPDX-License-Identifier: BSD-3-Clause
# What the tour adds on Fibre Channel (tests/lib/fc.sh).
# shellcheck shell=bash

STEPS+=(held_write lip lost_commands sick_port dev_loss)
TITLE+=(
    [one_path]="one link of one host is down for $OUTAGE_S s"
    [one_port]="one fabric is down for $OUTAGE_S s"
    [all_paths]="both links of one host are down for $OUTAGE_S s"
    [held_write]="a host's links fail while the array holds its write"
    [lip]="a LIP on both ports of one host"
    [lost_commands]="one array port loses commands for $OUTAGE_S s"
    [sick_port]="one array port has long lost commands, and the other is down for 8 s"
    [dev_loss]="both links of one host are down for 30 s, beyond dev_loss_tmo"
)
DETOUR_STEPS+=(held_write)

# ---- a vendor's timers -------------------------------------------------------

# vendor_settings HOST LINE... - the array's entry becomes multipath's only drop-in.
vendor_settings() {
    local dir=$LAB_DIR/kernel-$1/multipath/conf.d
    mkdir -p "$dir"
    ! running "kernel-$1" || in_host "$1" rm "$dir/zz-detour.conf"
    printf '%s\n' 'devices {' 'device {' 'vendor DETOUR' 'product .*' 'path_checker tur' "${@:2}" \
        '}' '}' >"$dir/vendor.conf"
}

# queues HOST yes|no - a condition.
queues() {
    local table answer=no
    table=$(in_host "$1" dmsetup table mpatha) || return 1
    [[ $table != *queue_if_no_path* ]] || answer=yes
    [[ $answer == "$2" ]]
}

# timers_are HOST FAST_IO_FAIL_TMO/DEV_LOSS_TMO - a condition.
timers_are() {
    [[ $(fc_guest "$1" timers | sort -u) == "$2" ]]
}

# init_multipath HOST
init_multipath() {
    admin "$1" init --yes && in_host "$1" multipathd reconfigure
}

# run_init HOST - for the first time.
run_init() {
    check "$1 queues with the vendor's settings" eventually queues "$1" yes
    check "detourctl init configures $1" init_multipath "$1"
    check "$1 no longer queues" eventually queues "$1" no
}

# ledger_paths - the paths that have a's key, as detour names them.
ledger_paths() {
    in_host a cat "$LAB_DIR/a/state/$LAB_LUN@.ledger" | tr -d '\0' | tail -n +9 | sort -u
}

note_paths() {
    KEYED_PATHS=$(ledger_paths)
    is "detour tells the paths of a apart" "$(wc -w <<<"$KEYED_PATHS")" 2
}

# paths_are_as_noted - a condition.
paths_are_as_noted() {
    [[ $(ledger_paths) == "$KEYED_PATHS" ]]
}

before_reboot() {
    note_paths
}

# Only new ports show that init has kept a timer.
after_reboot() {
    check "after a boot, a does not queue" queues a no
    is "its ports have the timers of the host that queues" "$(fc_guest a timers)" "$(fc_guest plain timers)"
    check "detour recognises its paths" paths_are_as_noted
}

# ---- faults ------------------------------------------------------------------

slow_array() {
    array rule name=slow op=write hold=before for=2000 && nap 30000 && array forget slow
}

# cut_under_write N... - these links of a fail briefly, while the array holds its write.
cut_under_write() {
    local writer
    array rule name=old op=write lba=56 count=1 hold=before for=9000 >/dev/null
    vm_io a 'write -P 1 28k 4k' 'write -P 2 28k 4k' >/dev/null &
    writer=$!
    check "the array holds a write" eventually array_holds old 1
    cut_path a "$@"
    wait $writer
    is "that write and the next one complete through a peer" $? 0
    check "the array has no old write left" array_holds old 0
    array forget old
    heal_path a "$@"
    is "the block has the newer data" "$(on_lun 7)" 2
}

step_held_write() {
    cut_under_write 1 2
}

step_lip() {
    local h
    for h in "${VICTIMS[@]}"; do check "$h resets its links" lip "$h"; done
    nap 8000
}

step_lost_commands() {
    check "port 1 loses commands" fc_each lose_commands san 1
    nap $((OUTAGE_S * 1000))
    fc_each pass_commands san 1
    nap 4000 # libfc asks for a command's state after 3 s, and then repeats it
}

# has_failed_path HOST - a condition.
has_failed_path() {
    [[ $(in_host "$1" dmsetup status mpatha) =~ :[0-9]+\ F\  ]] || { nap 2000 && return 1; }
}

# The pause from this first fault must not count.
before_sick_port() {
    local h
    fc_each lose_commands san 1
    for h in "${LOADED[@]}"; do
        check "multipathd of $h fails the path" eventually has_failed_path "$h"
    done
    nap 8000
    is "all disks of a are still running" "$(fc_guest a disks | grep -c running)" $((2 + 2 * ${#MORE_LUNS[@]}))
}

# The keys survive the shared outage.  So a is then fenced, and needs a new one to fail back.
step_sick_port() {
    cut_path san 2
    nap 8000
    heal_path san 2
    nap 35000 # a host that waits for port 1 exceeds the limit
    cut_under_write 2
    expect_route a local 45000
    fc_each pass_commands san 1
}

after_sick_port() {
    local h title=${TITLE[sick_port]}
    for h in "${LAB_HOSTS[@]}"; do
        at_most "the failed path does not delay $h" "${PAUSE_MS[$title $h]}" \
            $((${PAUSE_MS[$title plain]/failed/0} + 15000))
    done
}

# Dell PowerStore's timers.  Three retries raise dev_loss_tmo to 15 s.  The plain host
# goes on queueing, so it keeps its disks.
before_dev_loss() {
    vendor_settings a 'no_path_retry 3' 'fast_io_fail_tmo 5' 'dev_loss_tmo 10'
    check "detourctl init adapts another vendor's settings" init_multipath a
    check "it keeps the dev_loss_tmo that the retries implied" eventually timers_are a 5/15
    note_paths
    OLD_DISKS=$(fc_guest a disks)
}

# The link that had sda returns last, so that the disks change their names.
step_dev_loss() {
    local h outage first=1
    [[ $(head -n $((1 + ${#MORE_LUNS[@]})) <<<"$OLD_DISKS") != *'sda '* ]] || first=2
    for h in "${VICTIMS[@]}"; do black_hole "$h"; done
    sleep 30 &
    outage=$!
    nap 24000
    is "Linux has removed the disks of a" "$(fc_guest a disks 2>&1)" ""
    check "a has failed over" route_is a 'redirected*'
    check_fails "detourctl check says that there is no path" 'read: no path' admin a check
    wait $outage
    for h in "${VICTIMS[@]}"; do heal_path "$h" $first; done
    expect_route a local
    for h in "${VICTIMS[@]}"; do heal_paths "$h"; done
}

after_dev_loss() {
    check "the disks have other names" test "$(fc_guest a disks)" != "$OLD_DISKS"
    check "detour recognises the paths" eventually paths_are_as_noted
}
