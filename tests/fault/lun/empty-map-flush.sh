#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: kernel-hosts
# multipathd removes the last disk.  Linux 6.1 then marks the map "write through",
# and completes its flushes without sending them.
#
# Goal: a flush that arrives before the failover is sent again through the peer.
# Timeline: the plugin is stopped while the disks go, so the flush is the first
# thing that it sees.

unset LAB_LINUX KERNEL_UBLK # the distribution's own kernel
LAB_BACKEND=kernel LAB_LUN_SIZE=64M
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$(dirname "$0")/../../array/san.sh"
LAB_HOSTS=(a b) LAB_START_MS=60000
LAB_LUN_CONFIG=$'failback_after = 1s\nswitch_limit = 0\nprobe_timeout = 3s\nio_timeout = 10s\nlink_timeout = 8s\nopen_timeout = 20s'

paths() { in_host a sh -c "multipathd $1 path sda && multipathd $1 path sdb" >/dev/null; }

lab_up
start_hosts
echo "# Linux $(in_host a uname -r)"
for round in 1 2 3; do
    step=$LAB_DIR/$round
    vm "import os, time; h.pwrite(b'\\x0$round' * 4096, 7 * 4096); os.mkdir('$step.written')" \
        "while not os.path.exists('$step.empty'): signal.alarm(15); time.sleep(0.1)" \
        "signal.alarm(90); flush = h.aio_flush(); os.mkdir('$step.sent')
while not h.aio_command_completed(flush): h.poll(-1)" >"$step.out" &
    guest=$!
    check "a write is in the array's cache" eventually test -e "$step.written"
    lab_signal plugin-a-vm STOP
    paths del
    echo "# the empty map says $(in_host a cat /sys/block/dm-0/queue/write_cache)"
    touch "$step.empty"
    eventually test -e "$step.sent"
    lab_signal plugin-a-vm CONT
    wait $guest
    is "it is durable after a flush on the empty map" \
        "$(xargs <"$step.out") $(array durable 56 | cut -c 1-2)" "ok ok ok 0$round"
    expect_route a "redirected b" 60000
    paths add
    expect_route a local 60000
done
lab_end
