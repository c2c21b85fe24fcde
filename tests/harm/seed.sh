#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# One seed of make harm: six loaded hosts with default timers on LUN 1 of the test
# array, the control on LUN 2.  conduct.py applies the faults and judges the waits;
# blockcheck judges the data.
#
#   tests/harm/seed.sh SEED
#
#   HARM_PRODUCT=DIR   take plugin and proxy from that build directory
#   HARM_KEEP=DIR      copy the logs of a failed seed to DIR/SEED
#   LAB_SOCKET=KIND    all loads use that socket, nbdkit or loop; default: half each
#
# Exit status 0: passed; 1: failed.
# shellcheck disable=SC2317 # conduct.py calls the functions
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$LAB_TOP/tests/array/san.sh"

LAB_HOSTS=(h1 h2 h3 h4 h5 h6)
LAB_LUN_SIZE=16M
LAB_LUN_CONFIG=
CONTROL=$LAB_RUN/plain.nbd

# socket_kind HOST - every second host serves its load on the plugin's own socket.
# A product from HARM_PRODUCT may be too old to have one.
socket_kind() {
    local kinds=(nbdkit loop)
    [[ ! ${HARM_PRODUCT-} ]] || kinds=(nbdkit nbdkit)
    echo "${LAB_SOCKET:-${kinds[($(host_number "$1") + SEED) % 2]}}"
}

launch() {
    if [[ $1 == plain ]]; then
        rm -f "$CONTROL"
        lab_start plain san nbdkit -f -U "$CONTROL" \
            "$BUILD/tests/harm/nbdkit-plain-plugin.so" "target=$LAB_IQN" lun=2 \
            "size=$LAB_LUN_SIZE" "portal=$(address san san1):3260" \
            "portal=$(address san san2):3260"
    else
        BUILD=${HARM_PRODUCT:-$BUILD} launch_proxy "$1"
        LAB_SOCKET=$(socket_kind "$1") BUILD=${HARM_PRODUCT:-$BUILD} launch_plugin "$1"
    fi
}

kill_everything() {
    local h
    lab_kill plain KILL
    for h in "${LAB_HOSTS[@]}"; do
        kill_plugin "$h"
        kill_proxy "$h"
    done
}

cut_paths() { black_hole "$1"; }
cut_networks() { cut_network "$1" 1 && cut_network "$1" 2; }
heal_networks() { heal_network "$1" 1 && heal_network "$1" 2; }
heal_paths() {
    ip link set "$1-san1" master san1 && ip link set "$1-san2" master san2
}

# drop_sessions PORT - the array resets every connection to that port.
drop_sessions() {
    in_host san ss -K src "$(address san "san$1"):3260"
}

# is_ready HOST - local, with a peer to fail over to.  A plugin keeps standby
# connections to its best peers only.
is_ready() {
    [[ $(field "plugin-$1-vm" '.route.phase == "local" and
        ([.peers[] | select(.state == "ready")] | length >= 2)') == true ]] ||
        { nap 300 && false; }
}

# start_load NAME MIB URI - the same requests for all, each in a MiB of its own.
# As in a VM, writes in flight do not overlap: only detour would order them.
start_load() {
    lab_start "load-$1" san "$BUILD/tests/tools/blockcheck" --range "$2m+1m" \
        --time 0 --seed "$SEED" --threads 1 --depth 4 --rate 25 --reconnect 120 \
        --apart --history "$LAB_DIR/$1.history" "$3"
}

# All faults are gone by now.  A load that does not complete counts as wrong data.
stop_loads() {
    local who
    for who in "${LAB_HOSTS[@]}" plain; do
        kill -TERM "${LAB_PID[load-$who]}"
    done
    for who in "${LAB_HOSTS[@]}" plain; do
        wait "${LAB_PID[load-$who]}" || [[ $who == plain ]] ||
            wrong+=("$who: $(tail -n 1 "$LAB_DIR/log/load-$who")")
    done
}

SEED=$1
wrong=()
lab_up >/dev/null
for who in "${LAB_HOSTS[@]}" plain; do
    launch "$who"
done
for who in "${LAB_HOSTS[@]}"; do
    within 60000 is_ready "$who" || lab_failed "$who does not become ready"
    start_load "$who" $(($(host_number "$who") - 1)) "$(uri "$who")"
done
start_load plain 0 "nbd+unix:///?socket=$CONTROL"
for who in "${LAB_HOSTS[@]}" plain; do
    within 20000 logged "load-$who" '^blockcheck: ready' ||
        lab_failed "the load on $who does not start"
done

mkfifo "$LAB_DIR/commands" "$LAB_DIR/done"
python3 -B "$LAB_TOP/tests/harm/conduct.py" "$SEED" "$LAB_RUN" "$LAB_DIR" \
    2>&1 >"$LAB_DIR/commands" <"$LAB_DIR/done" &
conductor=$!
exec {commands}<"$LAB_DIR/commands" {done}>"$LAB_DIR/done"
while read -r -u "$commands" -a command; do
    "${command[@]}" {commands}<&- {done}>&- >>"$LAB_DIR/log/faults" 2>&1
    echo >&"$done"
done
wait "$conductor"
status=$?

lab_logs_clean || wrong+=("a program crashed")
for why in "${wrong[@]}"; do
    echo "FAILED: $why"
    status=1
done
if ((status != 0)) && [[ ${HARM_KEEP-} ]]; then
    array log >"$LAB_DIR/log/commands"
    mkdir -p "$HARM_KEEP" && rm -rf "${HARM_KEEP:?}/$SEED" &&
        cp -r "$LAB_DIR/log" "$HARM_KEEP/$SEED" && echo "logs: $HARM_KEEP/$SEED"
fi
exit "$status"
