#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: namespaces
# The array fails one flush after a delay, while a route or a process ends in
# good order.  It reports the loss only once.
#
# Goal: the VM still gets the error.  A redirected write does not depend on
# any flush.  A slow write in a drain gets nobody fenced.
# Timeline: the array takes 1.5 s or 3 s for that flush.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$(dirname "$0")/../../array/san.sh"
LAB_HOSTS=(a b)

go() {
    ctl a "$1" disk && eventually route_is a "$2"
}

opened() {
    grep -c 'a opened the LUN for' "$LAB_DIR/log/proxy-b"
}

has_opened() {
    (($(opened) >= $1))
}

redirect_with_two_connections() {
    local before
    before=$(opened)
    go redirect "redirected b" && eventually has_opened $((before + 2))
}

# during_flush HOST WHAT COMMAND... - a VM flushes through HOST while COMMAND runs.
# If it loses its connection, it repeats the flush on a new one.
during_flush() {
    local pid
    vm "signal.alarm(60)
array('rule name=slow initiator=*:$1 op=flush count=1 sense=3/0c/00 hold=before for=3000')
import time
while True:
    try:
        if not h.aio_is_ready(): h = nbd.NBD(); h.connect_uri(sys.argv[1])
        h.flush(); break
    except nbd.Error as e:
        if e.errnum == errno.EIO: raise
        time.sleep(0.05)" >"$LAB_DIR/said" &
    pid=$!
    within 60000 array_holds slow 1 || fail "the flush for $2 reaches the array"
    "${@:3}" >/dev/null 2>&1
    wait "$pid"
    is "a flush fails during $2" "$(<"$LAB_DIR/said")" EIO
}

preempts() {
    array log | awk '$5 ~ /^5f05/' | wc -l
}

restart_plugin() {
    lab_signal plugin-a-vm TERM
    wait "${LAB_PID[plugin-a-vm]}"
    start_plugin a
}

lab_up
start_hosts
during_flush a "a manual redirect" go redirect "redirected b"
is "a redirected write survives the loss of the array's cache" \
    "$(vm "$(writes 5 5); array('lose cache')") $(on_lun 5)" "ok 5"
array rule 'initiator=*:b' op=flush count=1 sense=3/0c/00 hold=before for=1500 >/dev/null
vm "$(writes 7 7); open('$LAB_DIR/written', 'w').close()
import os, time
while not os.path.exists('$LAB_DIR/go'): time.sleep(0.02)" \
    "h.flush()" "h.flush()" >"$LAB_DIR/said" &
pid=$!
eventually test -e "$LAB_DIR/written"
check "a fails back" go return local
touch "$LAB_DIR/go"
wait "$pid"
is "the failback's own flush fails, and so does the VM's next one" \
    "$(xargs <"$LAB_DIR/said")" "ok EIO ok"
check "a has finished flushing at b" \
    eventually logged proxy-b 'a disconnected: client disconnected'
during_flush a "a restart of the plugin" restart_plugin
check "b stands by" eventually peer_serves a b
check "a is redirected" redirect_with_two_connections
fences=$(preempts)
array rule name=write op=write lba=72 count=1 hold=before for=900 >/dev/null
vm "$(writes 9 9)" >"$LAB_DIR/said" &
pid=$!
eventually array_holds write 1
post proxy-b /drain >/dev/null
wait "$pid"
check "a leaves a peer that drains" eventually route_is a local
is "its slow write gets nobody fenced" "$(<"$LAB_DIR/said") $(preempts)" "ok $fences"

post proxy-b /undrain >/dev/null
check "b stands by again" eventually peer_serves a b
check "a is redirected again" go redirect "redirected b"
array rule name=hung 'initiator=*:b' op=flush hold=before >/dev/null
check "a fails back while its last flush hangs" go return local
is "the VM's flush does not wait for it for ever" \
    "$(vm 'signal.alarm(45); h.flush()')" ok
array forget hung >/dev/null
array release >/dev/null

check "b stands by once more" within 60000 peer_serves a b
check "a is redirected once more" redirect_with_two_connections
during_flush b "the stop of the proxy" lab_signal proxy-b TERM
lab_end
