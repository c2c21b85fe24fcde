#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: quick; needs: namespaces
# An administrator changes detour.conf later, and reloads.
#
# Goal: the running proxy and detour-health take over what can be changed, and go
# on with the old file where others depend on it, saying what to do.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../lib/lab.sh"
lab_enter "$@"
LAB_HOSTS=(a b)
lab_up
start_proxy b
start_plugin a
check "b stands by for a" eventually peer_serves a b
conf=$LAB_DIR/b/detour.conf
cp "$conf" "$LAB_DIR/first"
pid=${LAB_PID[proxy-b]}

# reloaded PROGRAM-HOST SED-COMMAND...
reloaded() {
    sed "${@:2}" "$LAB_DIR/first" >"$conf"
    unit_reload "$1"
}
# unit_reload PROGRAM-HOST - what systemctl reload runs.
unit_reload() {
    MAINPID=${LAB_PID[$1]} sh -c "$(sed -n "s|^ExecReload=@PREFIX@/sbin|$BUILD|p" \
        "$LAB_TOP/deploy/systemd/detour-${1%-*}.service.in")"
}
serves() { # LUN
    [[ $(field proxy-b ".luns[] | select(.lun == \"$1\") | .state") == serving ]]
}
# refused REGEX SED-COMMAND... - and the old file stays in force.
refused() {
    : >"$LAB_DIR/log/proxy-b"
    ! reloaded proxy-b "${@:2}" || return
    eventually logged proxy-b "is not applied: .*$1" && serves "$LAB_LUN"
}

truncate -s 16M "$LAB_DIR/second"
check "a reload succeeds" reloaded proxy-b "\$a [lun second]\\ndevice = $LAB_DIR/second\\nfence = drain"
check "a new LUN is served" eventually serves second
check "by the same process" running proxy-b
is "whose number has not changed" "$(field proxy-b .pid)" "$pid"
is "nor its name" "$(<"/proc/$pid/comm")" detour-proxy
check "b stands by for a again" eventually peer_serves a b
cp "$conf" "$LAB_DIR/first"

check "another way of fencing" refused "fence was pr.*detourctl release" \
    "s/^fence = pr/fence = drain/"
check "another device" refused "device was iscsi.*restart" \
    "s/^device = iscsi.*/device = \/dev\/null/"
is "and status gives the reason" "$("$BUILD/detourctl" --config "$conf" status |
    grep -c "reload was refused: .*device was")" 1
check "another cluster number" refused "number was 77.*on all hosts" \
    "s/^number = 77/number = 78/"
check "a host that is missing" refused "host a. is missing.*detourctl gone a" \
    "/^\[host a\]/,/^port/d"
check "mistakes" refused "it has errors" "s/^fence/fenze/"
check "a key that does not match the certificate" refused "key .*a-key.pem" \
    "s/b-key.pem/a-key.pem/"
check "another host's certificate" refused "belongs to a, but this host is b" \
    "s/b-key.pem/a-key.pem/; s/b-cert.pem/a-cert.pem/"

cp "$LAB_DIR/first" "$conf"
# The units have Type=notify, so systemctl start fails unless this arrives.
lab_start systemd b python3 -uc 'import socket
s = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
s.bind("\0notify")
print("bound")
print(s.recv(99).decode())'
eventually logged systemd bound
lab_start health-b b env NOTIFY_SOCKET=@notify "$BUILD/detour-health" --config "$conf"
check "detour-health reports its start to systemd" eventually logged systemd READY=1
redirect_alarm() { # SECONDS
    [[ $(in_host b curl -s "http://$(address b net1):10811/status" |
        jq .redirect_alarm_s) =~ ^$1(\.0)?$ ]]
}
check "detour-health answers" eventually redirect_alarm 600
check_fails "its reload fails with a bad file" refused reloaded health-b "s/^fence/fenze/"
check "and succeeds with a good one" reloaded health-b "\$a [health]\\nredirect_alarm = 5m"
check "detour-health takes a change over" eventually redirect_alarm 300

lab_end
