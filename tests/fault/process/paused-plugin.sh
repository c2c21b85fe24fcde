#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: namespaces
# The plugin does not run for 3 s.  Its clock skips that time; the array's and
# detourctl's do not.
#
# Goal: a write that hangs is not reported as settled, and a power loss of the
# array during the pause fails the next flush.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$(dirname "$0")/../../array/san.sh"
LAB_HOSTS=(a b)
lab_up
start_hosts
pid=$(field plugin-a-vm .pid)

greetings() {
    array log | grep -c ':a .* 02:6/29/01'
}

is_greeted() {
    (($(greetings) > $1))
}

# power_loss TEXT COMMAND... - only the first new sessions of a are told of it.
power_loss() {
    local text=$1 before writer
    shift
    rm -f "$LAB_DIR"/{written,go}
    vm "import os, time; $(writes 7 7); open('$LAB_DIR/written', 'w')" \
        "signal.alarm(60)"$'\n'"while not os.path.exists('$LAB_DIR/go'): time.sleep(.02)" \
        "h.pread(4096, 0); h.flush()" >"$LAB_DIR/said" &
    writer=$!
    eventually test -e "$LAB_DIR/written" || lab_failed "no write"
    before=$(greetings)
    kill -STOP "$pid"
    "$@"
    array lose cache >/dev/null
    array rule name=greeting 'initiator=*:a' op=ready count=2 sense=6/29/01 >/dev/null
    in_host san ss -K sport = :3260 >/dev/null 2>&1
    eventually is_greeted "$before" || lab_failed "no unit attention"
    nap 3000
    kill -CONT "$pid"
    nap 1500
    : >"$LAB_DIR/go"
    wait "$writer"
    array forget greeting >/dev/null
    is "$text" "$(xargs <"$LAB_DIR/said")" "ok ok EIO"
}

power_loss "a power-on that only the proxy hears fails the flush" true
within 30000 route_is a local || lab_failed "no failback"
power_loss "a dead session does not excuse a power-on" cut_path a 2
heal_path a 2
within 30000 route_is a local || lab_failed "no failback"

array rule name=old 'initiator=*:a' op=write lba=56 count=1 hold=before >/dev/null
vm "signal.alarm(1); $(writes 1 7)" >/dev/null 2>&1
array_holds old 1 || lab_failed "the write is not held"
kill -STOP "$pid"
ctl a settled disk --wait 6 >/dev/null 2>&1 &
asker=$!
nap 3000
kill -CONT "$pid"
wait "$asker"
is "a write that hangs is not settled after the pause" $? 1
array release >/dev/null
lab_end
