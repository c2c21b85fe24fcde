# SPDX-License-Identifier: BSD-3-Clause
# The tour's hosts, and their way to the target.
# shellcheck shell=bash disable=SC2034 # for the lab
#
# The hosts live in the lab's namespaces.  Each of the lab's two portals relays its TCP
# connections to an agent in the caller's network, which connects to the given address.

# The timers of docs/san.md and detour's own defaults, but each fault counts as the first:
# no flap damping, and a hold-down that does not grow.
KERNEL_POLLING='' LAB_FAST_IO_FAIL=5 LAB_LUN_CONFIG=$'switch_limit = 0\nfailback_max = 10s'
PATIENCE_MS=150000 LAB_START_MS=60000
USED_MIB=32 # nothing is written beyond
NTH=''      # the number of the LUN that the functions here use; empty for the first

# on_nth NUMBER COMMAND... - for that LUN.  It is called diskNUMBER, and its plugin vmNUMBER.
on_nth() {
    local NTH=${1#1} LAB_LUN=disk${1#1}
    "${@:2}"
}

# each_lun FUNCTION [HOST ARGUMENT...] - fails if one call does.  The plain host has one LUN.
each_lun() {
    local nth failed=0
    for ((nth = 1; nth <= 1 + ${#MORE_LUNS[@]}; nth++)); do
        on_nth $nth "$@" || failed=1
        [[ ${2-} != plain ]] || break
    done
    return $failed
}

lun_device() {
    local maps=(/dev/mapper/mpath{a..z})
    if [[ $TRANSPORT == nvme ]]; then echo "$KERNEL_DEVICE$NTH"; else echo "${maps[${NTH:-1} - 1]}"; fi
}

# lun_identity - a script may define it, to add a line to the LUN's section.
lun_identity() { :; }

# lun_section - of detour.conf.  host_config begins the first one.
lun_section() {
    [[ ! $NTH ]] || printf '%s\n' '' "[lun $LAB_LUN]" "device = $(lun_device)" 'fence = pr'
    lun_identity
    echo "$LAB_LUN_CONFIG"
}

outside_up() {
    local address
    for address in "${ADDRESSES[@]}"; do
        timeout 10 bash -c ": </dev/tcp/${address/://}" 2>/dev/null || refuse "cannot connect to $address"
    done
    setpriv --pdeathsig KILL "$AGENT" serve "$LAB_DIR/outside" </dev/null &
    export TOUR_OWN_DIR=$LAB_DIR
}

# outside COMMAND - a shell command, in the caller's network.
outside() {
    "$AGENT" run "$LAB_DIR/outside" bash -c "$1"
}

san_up() {
    local n
    for n in 1 2; do
        lab_start "relay$n" san "$AGENT" forward "$(address san "san$n"):$PORT" \
            "$LAB_DIR/outside" "${ADDRESSES[n - 1]}"
    done
}

# The plain host has the same timers.  It only queues I/O when it has no path.
kernel_adjust() {
    local target=${TARGETS[0]} lun=$LUN more=${MORE_LUNS[*]} retry=fail nvme=,fast_io_fail_tmo=$LAB_FAST_IO_FAIL
    if [[ $1 == plain ]]; then
        lun=${PLAIN_LUN:-$LUN} more='' retry=queue nvme=
        [[ $lun != */* ]] || target=${lun%/*} lun=${lun#*/}
        cp "$LAB_DIR/kernel-a/iscsid.conf" "$2"
    fi
    printf '%s\n' 'overrides {' "no_path_retry $retry" "fast_io_fail_tmo $LAB_FAST_IO_FAIL" \
        'path_grouping_policy group_by_prio' 'failback immediate' 'path_checker tur' '}' \
        >>"$2/multipath.conf"
    printf '%s=%q\n' TARGET "$target" SECOND_TARGET "${TARGETS[1]}" LUN "$lun" \
        MORE_LUNS "$more" NVME_OPTIONS "$nvme" >>"$2/settings"
}

keep_logs() {
    [[ ! ${LOGS-} ]] || cp -- "$LAB_DIR"/log/* "$LOGS"
}

# admin HOST ARGUMENTS... - detourctl with that host's configuration.
admin() {
    in_host "$1" "$BUILD/detourctl" --config "$LAB_DIR/$1/detour.conf" "${@:2}"
}

# require_empty HOST - at both ends of its LUN, where labels are.
require_empty() {
    local size at used=$((USED_MIB << 20)) name="the LUN of host $1"
    [[ ! $NTH ]] || name="LUN ${MORE_LUNS[NTH - 2]}"
    size=$(in_host "$1" blockdev --getsize64 "$(lun_device)")
    ((size >= used)) || refuse "$name is smaller than $USED_MIB MiB"
    for at in 0 $((size - used)); do
        in_host "$1" cmp -n $used -i "$at:0" "$(lun_device)" /dev/zero >&2 ||
            refuse "$name holds data or cannot be read; nothing was written"
    done
}

# prove_array - the tour ends here unless each run says fit.  All hosts get the result.
prove_array() {
    local h run status
    [[ $TRANSPORT != nvme ]] || in_host a "$TOUR/../lib/kernel-nvme" connect prove
    for ((run = 1; run <= PROOFS; run++)); do
        admin a prove "$KERNEL_DEVICE" >"$LAB_DIR/log/prove-$run" 2>&1
        status=$?
        is "prove finds the array fit (run $run)" $status 0
        ((run > 1 && status == 0)) || diag "$(<"$LAB_DIR/log/prove-$run")"
    done
    ((TAP_FAILED == 0)) || { tap_end || exit $((status == 2 ? 2 : 1)); }
    [[ $TRANSPORT != nvme ]] || in_host a "$TOUR/../lib/kernel-nvme" disconnect prove
    for h in "${LAB_HOSTS[@]:1}"; do
        in_host "$h" cp "$LAB_DIR/a/state/arrays" "$LAB_DIR/$h/state/"
    done
}

# uri HOST - loads reach the block device through QEMU's block layer, as VMs do.
uri() {
    echo "nbd://$(address "$1" admin):$((10900 + NTH))"
}

# vm_up HOST DEVICE
vm_up() {
    eventually in_host "$1" test -b "$2" || lab_failed "$1 has no $2"
    lab_start "vm$NTH-$1" "$1" qemu-nbd -f raw -t -e 0 --cache=none --aio=native --discard=unmap \
        -b "$(address "$1" admin)" -p $((10900 + NTH)) "$2"
    eventually nbdinfo --size "$(uri "$1")" || lab_failed "the VM of $1 does not start"
}

lun_up() {
    start_plugin "$1" "vm$NTH"
    lab_start "device$NTH-$1" "$1" "$BUILD/detour-device" --config "$LAB_DIR/$1/detour.conf" \
        --driver "$DRIVER" --socket "$(socket "$1" "vm$NTH")" "$LAB_LUN"
    vm_up "$1" "/dev/detour/$LAB_LUN"
}

lun_down() {
    stop "vm$NTH-$1"
    stop "device$NTH-$1"
    stop_plugin "$1" "vm$NTH"
}

host_up() {
    start_proxy "$1"
    each_lun lun_up "$1"
}

# has_both_paths HOST - a condition: its kernel has.
has_both_paths() {
    if [[ $TRANSPORT == nvme ]]; then
        [[ $(in_host "$1" sh -c "cat /sys/block/\$(basename \$(readlink $(lun_device)))/device/*/state") == live?live ]]
    else
        [[ $(in_host "$1" dmsetup status "$(lun_device)") =~ (:[0-9]+\ A\ .*){2} ]]
    fi
}

# is_local HOST - a condition: it also has all its peers.
is_local() {
    [[ $(status "plugin-$1-vm$NTH" route.phase 'peers.*.state') == $'local\nready ready' ]]
}

# recovered HOST - a condition: nothing is left of a fault.
recovered() {
    [[ $1 == plain ]] || each_lun is_local "$1" || return 1
    each_lun has_both_paths "$1" || { nap 1000 && return 1; } # asking is expensive
}

# sectors DEVICE - its logical and physical sector size.
sectors() {
    in_host a blockdev --getss --getpbsz "$1" | paste -sd /
}

cluster_up() {
    local h
    for h in "${LAB_HOSTS[@]}"; do host_up "$h"; done
    for h in "${LAB_HOSTS[@]}"; do
        eventually recovered "$h" || lab_failed "$h does not become ready"
    done
    eventually each_lun none_pending || lab_failed "a LUN is not reserved"
    is "the block device has the LUN's sectors ($SECTORS)" "$(sectors "/dev/detour/$LAB_LUN")" "$SECTORS"
    admin a check >"$LAB_DIR/log/check" 2>&1
}

# cluster_down - leaves the LUNs empty and unreserved, for another tour.
cluster_down() {
    local h
    for h in a ${PLAIN_LUN:+plain}; do
        check "the LUNs of $h are emptied" each_lun vm_io "$h" "write -z 0 ${USED_MIB}M"
    done
    for h in "${LAB_HOSTS[@]}"; do
        each_lun lun_down "$h"
        stop_proxy "$h"
    done
    each_lun release_lun
}

release_lun() {
    check "the reservation of $LAB_LUN is released" admin a release "$LAB_LUN" "${LAB_HOSTS[@]:1}"
}

# vm_io HOST COMMAND... - those of qemu-io.
vm_io() {
    local commands=("${@:2}")
    timeout 120 qemu-io -f raw --discard=unmap "${commands[@]/#/--cmd=}" "$(uri "$1")"
}
