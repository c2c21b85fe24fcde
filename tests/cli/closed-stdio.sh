#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: quick
# Programs that are started with descriptors 0 to 2 closed.
#
# Goal: no file, socket or LUN gets one of these numbers, and the log with it.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../lib/lab.sh"

lab_enter_loopback "$@"
LAB_HOSTS=(a b)
lab_up
conf=$LAB_DIR/a/detour.conf
printf '\n[health]\nport = 20811\n' >>"$conf"

has_socket_or_signalfd() {
    readlink "/proc/$1"/fd/* | grep -E 'socket|signalfd' >/dev/null
}

# starts_closed PROGRAM ARGUMENT...
starts_closed() {
    local pid
    "$BUILD/$1" "${@:2}" <&- >&- 2>&- &
    pid=$!
    LAB_PID[$1]=$pid
    eventually has_socket_or_signalfd $pid
    is "$1 opens /dev/null as 0, 1 and 2" \
        "$(readlink "/proc/$pid"/fd/[012] | paste -sd' ')" \
        "/dev/null /dev/null /dev/null"
    lab_kill "$1" KILL
}

starts_closed detour-proxy --config "$conf"
starts_closed detour-health --config "$conf"
starts_closed detour-device --socket "$LAB_RUN/nobody.nbd" nobody-has-this

# detourctl blocks in its first open(), that of the configuration file.
mkfifo "$LAB_DIR/fifo"
"$BUILD/detourctl" --config "$LAB_DIR/fifo" status <&- >&- 2>&- &
LAB_PID[ctl]=$!
on_null() { [[ $(readlink "/proc/$1"/fd/[012] | grep -cx /dev/null) == 3 ]]; }
check "detourctl opens /dev/null as 0, 1 and 2" eventually on_null "${LAB_PID[ctl]}"
lab_kill ctl KILL

# nbdkit checks its descriptors before it loads a plugin.
for fd in 0 1 2; do
    (
        eval "exec $fd>&-"
        exec "${LAB_WRAP[@]}" nbdkit -U - "$BUILD/nbdkit-detour-plugin.so" config="$conf" \
            lun="$LAB_LUN" --run "touch $LAB_DIR/served"
    ) >/dev/null 2>&1
    is "nbdkit refuses to start without descriptor $fd" "$?" 1
done
check "the plugin never ran" test ! -e "$LAB_DIR/served"

pki() { "$LAB_TOP/deploy/detour-pki" -d "$LAB_DIR/closed" "$@" <&- >&- 2>&-; }
check "detour-pki creates a CA" pki init closed
check "and issues a certificate" pki issue h1 192.0.2.1
is "whose key file holds only the key" \
    "$(grep -cvE '^(-----.*-----|[A-Za-z0-9+/=]+)$' "$LAB_DIR/closed/hosts/h1-key.pem")" 0

lab_end
