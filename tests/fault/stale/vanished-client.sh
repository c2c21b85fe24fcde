#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: namespaces strace
# A client of nbdkit's socket is killed while its requests are queued, on a host
# that is short of CPU time.
#
# Goal: the plugin survives.  nbdkit before 1.34 aborts if a second reply begins
# while the first one fails.
# Timeline: strace makes each send() return 200 ms late.

export LAB_SOCKET=nbdkit
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
strace -o /dev/null true 2>/dev/null || skip_all "needs the right to trace processes"
LAB_HOSTS=(a)
# shellcheck disable=SC2034 # the lab reads it
LAB_LUN_CONFIG="hosts = a"

queues() {
    [[ $(field plugin-a-vm .queue.held) == "$1" ]]
}

lab_up
start_plugin a
eventually route_is a local || lab_failed "a is not local"
black_hole a
eventually route_is a queueing || lab_failed "a does not queue"
lab_start client a qemu-io -f raw -c 'aio_write 0 4k' -c 'aio_write 8k 4k' \
    -c 'aio_write 16k 4k' -c 'aio_write 24k 4k' -c aio_flush "$(uri a)"
check "four writes are queued" eventually queues 4
lab_start strace a strace -f -o /dev/null -e trace=sendto -e inject=sendto:delay_exit=200000 \
    -p "${LAB_PID[plugin-a-vm]}"
check "strace has attached" eventually logged strace attached
lab_kill client KILL
check "a reply fails" eventually logged plugin-a-vm 'write reply: .*Broken pipe'
nap 3000
lab_kill strace TERM
check "the plugin still runs, and has dropped the writes" eventually queues 0
lab_end
