#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# The array fails one flush after a delay, while a route or a process ends in
# good order.  It reports the loss only once.
#
# Goal: the VM still gets the error.  A redirected write does not depend on
# any flush.
# Timeline: the array takes 1.5 s or 3 s for that flush.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$(dirname "$0")/../array/san.sh"
LAB_HOSTS=(a b)

go() {
    ctl a "$1" disk && within 10000 route_is a "$2"
}

# during_flush WHAT COMMAND... - a VM flushes while COMMAND runs.  If it loses
# its connection, it repeats the flush on a new one.
during_flush() {
    local pid
    array rule name=slow op=flush count=1 sense=3/0c/00 hold=before for=3000 \
        >/dev/null
    vm "signal.alarm(60)
import time
while True:
    try:
        if not h.aio_is_ready(): h = nbd.NBD(); h.connect_uri(sys.argv[1])
        h.flush(); break
    except nbd.Error as e:
        if e.errnum == errno.EIO: raise
        time.sleep(0.05)" >"$LAB_DIR/said" &
    pid=$!
    within 15000 array_holds slow 1
    "${@:2}" >/dev/null 2>&1
    wait "$pid"
    is "a flush fails during $1" "$(<"$LAB_DIR/said")" EIO
}

restart_plugin() {
    lab_signal plugin-a-vm TERM
    wait "${LAB_PID[plugin-a-vm]}"
    start_plugin a
}

lab_up
start_hosts
during_flush "a manual redirect" go redirect "redirected b"
is "a redirected write survives the loss of the array's cache" \
    "$(vm "$(writes 5 5); array('lose cache')") $(on_lun 5)" "ok 5"
array rule op=flush count=1 sense=3/0c/00 hold=before for=1500 >/dev/null
vm "$(writes 7 7); open('$LAB_DIR/written', 'w').close()
import os, time
while not os.path.exists('$LAB_DIR/go'): time.sleep(0.02)" \
    "h.flush()" "h.flush()" >"$LAB_DIR/said" &
pid=$!
within 15000 test -e "$LAB_DIR/written"
check "a fails back" go return local
touch "$LAB_DIR/go"
wait "$pid"
is "the failback's own flush fails, and so does the VM's next one" \
    "$(xargs <"$LAB_DIR/said")" "ok EIO ok"
during_flush "a restart of the plugin" restart_plugin
check "b stands by" within 10000 peer_serves a b
check "a is redirected" go redirect "redirected b"
during_flush "the stop of the proxy" lab_signal proxy-b TERM
lab_end
