#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: namespaces strace
# A client of nbdkit's socket is killed while the array holds its writes, which then
# complete together.
#
# Goal: the plugin survives, as in vanished-client.sh.
# Timeline: strace makes each send() return 200 ms late.

export LAB_SOCKET=nbdkit
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$(dirname "$0")/../../array/san.sh"
LAB_HOSTS=(a b)

lab_up
start_hosts
array rule name=slow op=write lba=0-63 hold=before count=4 >/dev/null
lab_start client a qemu-io -f raw -c 'aio_write 0 4k' -c 'aio_write 8k 4k' \
    -c 'aio_write 16k 4k' -c 'aio_write 24k 4k' -c aio_flush "$(uri a)"
check "the array holds four writes" eventually array_holds slow 4
lab_start strace a strace -f -o /dev/null -e trace=sendto -e inject=sendto:delay_exit=200000 \
    -p "${LAB_PID[plugin-a-vm]}"
check "strace has attached" eventually logged strace attached
lab_kill client KILL
array release >/dev/null
check "a reply fails" eventually logged plugin-a-vm 'write reply: .*Broken pipe'
nap 3000
lab_kill strace TERM
is "the plugin still serves" "$(vm "$(writes 1 9)")" ok
lab_end
