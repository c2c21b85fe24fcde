#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# 512 reads in flight, on a dm-multipath device with deep queues and on the plugin's
# socket.  KERNEL_UBLK=1 takes a block device with ublk_deep instead of the socket.
# Each read takes BENCH_ARRAY_MS (1500), so that only a limit on the depth can
# lower the rate, and not the emulated host's processor.

LAB_BACKEND=kernel LAB_SOCKET=loop LAB_UBLK_DEEP=${KERNEL_UBLK-}
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$LAB_TOP/tests/array/san.sh"
# shellcheck source=tests/bench/fio.sh
. "$LAB_TOP/tests/bench/fio.sh"
LAB_HOSTS=(a b) LAB_LUN_CONFIG=$'probe_timeout = 20s\nio_timeout = 20s'
KERNEL_ISCSID=$'node.session.cmds_max = 1024\nnode.session.queue_depth = 512'
KERNEL_MEMORY=1G # ublk_deep allows 512 buffers only with 512 MiB available
load=(--name=load --rw=randread --bs=4k "--size=$LAB_LUN_SIZE" --norandommap --numjobs=16
    --iodepth=32 --group_reporting --runtime=30)

lab_up
in_host a sh -c 'echo none | tee /sys/block/sd?/queue/scheduler /sys/block/dm-0/queue/scheduler' \
    >/dev/null
start_hosts
disk=(--ioengine=nbd "--uri=$(uri a)")
if [[ ${KERNEL_UBLK-} ]]; then
    disk=(--ioengine=libaio --direct=1 "--filename=/dev/detour/$LAB_LUN")
    lab_start device-a a "$BUILD/detour-device" --config "$LAB_DIR/a/detour.conf" \
        --driver ublk --socket "$(socket a).nbdkit" "$LAB_LUN"
    within 60000 in_host a test -b "/dev/detour/$LAB_LUN" || lab_failed "no block device"
fi
array rule op=read hold=before "for=${BENCH_ARRAY_MS-1500}" >/dev/null
for ((round = 0; round < BENCH_ROUNDS; round++)); do
    fio_round multipath "${load[@]}" --ioengine=libaio --direct=1 "--filename=$KERNEL_DEVICE"
    fio_round detour "${load[@]}" "${disk[@]}"
done
check "the load has stayed on the local paths" route_is a local
plain=$(fio_median multipath '.jobs[0].read.iops') ours=$(fio_median detour '.jobs[0].read.iops')
diag "depth 512: multipath $plain IOPS, detour $ours IOPS, $((100 * ours / plain)) %"
lab_end
