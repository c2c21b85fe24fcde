#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: kernel-hosts
# The array never answers one read, as after a LUN RESET with TAS = 0.  The process
# that sent it is restarted.  No peer can help.
#
# Goal: its successor serves while that read still hangs.

LAB_BACKEND=kernel
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$(dirname "$0")/../../array/san.sh"
LAB_HOSTS=(a)
export KERNEL_HELPERS=1 # as in the units; the read of a single path blocks its thread

blocked_threads() {
    # shellcheck disable=SC2016 # for the host
    in_host a sh -c 'for t in $(ps -eLo stat,tid | sed -n "s/^D[^ ]*//p"); do cat /proc/$t/stack; done'
}

# restart PROGRAM NAME SIGNAL - once the array holds the read.
restart() {
    eventually array_holds "$rule" 1 || lab_failed "the array holds no read"
    lab_signal "$2" "$3"
    eventually gone "$2" || lab_failed "$2 does not exit after SIG$3: $(blocked_threads)"
    lab_kill "$2" KILL
    "start_$1" a
}

still_hangs() {
    check "while the read hangs" array_holds "$rule" 1
    array release >/dev/null
}

lab_up
start_proxy a
eventually proxy_is a serving || lab_failed "the proxy does not serve"
for signal in TERM KILL; do
    rule=probe-$signal
    array rule "name=$rule" 'initiator=*:a' op=read count=1 hold=before >/dev/null
    restart proxy proxy-a $signal
    check "a probe hangs, SIG$signal: the next proxy serves" eventually proxy_is a serving
    still_hangs
done

start_plugin a
for suffix in '' .nbdkit; do
    rule=read$suffix
    array rule "name=$rule" 'initiator=*:a' op=read lba=56 count=1 hold=before >/dev/null
    qemu-io -r -f raw -c 'read 28k 4k' "$(uri a)$suffix" &>/dev/null &
    restart plugin plugin-a-vm TERM
    is "a VM's read hangs on the ${suffix:-.fast} socket: the next plugin writes" \
        "$(vm "$(writes 1 9)")" ok
    still_hangs
done
lab_end
