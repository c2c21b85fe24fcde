#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults
# socket=PATH offers what nbdkit's socket offers, with bounded memory, and is
# refused where it would bypass something.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../lib/lab.sh"
lab_enter_loopback

# shellcheck disable=SC2034 # the lab reads them
LAB_LUN_CONFIG="hosts = a" LAB_SOCKET=loop
lab_up
start_plugin a vm -D detour.nowait=0
eventually route_is a local
pid=${LAB_PID[plugin-a-vm]}

# These take 10 s each, so they have plugins of their own.
start_plugin a idle
python3 "$(dirname "$0")/socket-client.py" idle "$(socket a idle)" 0 &
idle=$!
start_plugin a paused
python3 "$(dirname "$0")/socket-client.py" paused "$(socket a paused)" \
    "${LAB_PID[plugin-a-paused]}" &
paused=$!

offers() {
    nbdinfo --no-content --json "$1" | jq -cS '.exports[0] |
        del(.uri, ."export-name", .description)'
}
is "both sockets offer the same" "$(offers "$(uri a)")" \
    "$(offers "$(uri a).nbdkit")"
check "the export can be listed" nbdinfo --list "$(uri a)"

head -c 3M /dev/urandom >"$LAB_DIR/image"
truncate -s 16M "$LAB_DIR/image"
check "nbdcopy writes over four connections" \
    nbdcopy -C 4 --flush "$LAB_DIR/image" "$(uri a)"
check "QEMU reads the same data" \
    qemu-img compare -f raw -F raw "$LAB_DIR/image" "$(uri a)"
is "both sockets report the same block status" "$(nbdinfo --map "$(uri a)")" \
    "$(nbdinfo --map "$(uri a).nbdkit")"
is "a zero that must be fast is refused" "$(nbd_python '
import sys, nbd
h = nbd.NBD()
h.connect_uri(sys.argv[1])
try: h.zero(4096, 0, nbd.CMD_FLAG_FAST_ZERO)
except nbd.Error as e: print(e.errno)' "$(uri a)")" ENOTSUP

client() {
    python3 "$(dirname "$0")/socket-client.py" "$1" "$(socket a)" "$pid"
}
check "pipelined overlapping writes take effect in order" client pipelined
check "a client that leaves gets its replies" client leaving
check "an unread write of a dead client is dropped" client gone
check "idle connections are served, and a dead one's write is dropped" client resting
check "they do not slow a busy one" client crowded
check "damaged requests end only their connection" client garbage
check "clients with many large requests are all served" client greedy
check "stalled clients do not starve the others" client stalled
check "a plain newstyle client may send a long option" client newstyle
wait "$idle"
is "connections that never negotiate lock nobody out" $? 0
wait "$paused"
is "the plugin's own pause costs no connection" $? 0
is "status counts them" "$(field plugin-a-idle .socket.refused)" 256
peak=$(awk '/^VmHWM/ { print int($2 / 1024) }' "/proc/$pid/status")
[[ ${SANITIZE-} ]] ||
    check "the plugin never used more than 64 MiB ($peak)" test "$peak" -le 64

# other SOCKET NBDKIT-OPTION... - a second plugin, which reads the LUN's size.
other() {
    timeout 20 "${LAB_WRAP[@]}" nbdkit -U - "${@:2}" \
        --run "nbdinfo --size 'nbd+unix:///?socket=$1'" \
        "$BUILD/nbdkit-detour-plugin.so" lun="$LAB_LUN" client=other \
        config="$LAB_DIR/a/detour.conf" socket="$1" 2>&1
}
second=$LAB_RUN/a/other.nbd
check "a command of --run finds the socket" other "$second"
check "which is removed at the end" eventually test ! -e "$second"
check_fails "a filter is refused" "filter" other "$second" --filter=offset
check_fails "--readonly is refused" "readonly" other "$second" --readonly
check_fails "also as a short option" "readonly" other "$second" -vr
check_fails "--tls is refused" "with --tls" other "$second" --tls=on
check_fails "a socket in use is not taken" "another server" other "$(socket a)"
check_fails "nor is a file replaced" "not a socket" other "$LAB_DIR/image"
# by_default NBDKIT-OPTION... - does DETOUR_SOCKET give a second plugin a socket?
by_default() {
    DETOUR_SOCKET=$LAB_RUN/a/default.fast timeout 20 "${LAB_WRAP[@]}" nbdkit -U - "$@" \
        --run "test -S '$LAB_RUN/a/default.fast' && echo yes || echo no" \
        "$BUILD/nbdkit-detour-plugin.so" lun="$LAB_LUN" client=other \
        config="$LAB_DIR/a/detour.conf" 2>/dev/null
}
is "DETOUR_SOCKET is the default" "$(by_default)" yes
is "with a filter the plugin starts without it" "$(by_default --filter=offset)" no
is "with --readonly too" "$(by_default -r)" no
kill_plugin a
check "the socket of a killed plugin is replaced" other "$(socket a)"
lab_end
