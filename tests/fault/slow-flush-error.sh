#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# The array fails one flush after a delay, while a route or a process ends in
# good order.  It reports the loss only once.
#
# Goal: the VM still gets the error.
# Timeline: the array takes 1.5 s for that flush.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$(dirname "$0")/../array/san.sh"
LAB_HOSTS=(a b)

go() {
    ctl a "$1" disk && within 10000 route_is a "$2"
}

lab_up
start_hosts
check "a is redirected" go redirect "redirected b"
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
lab_end
