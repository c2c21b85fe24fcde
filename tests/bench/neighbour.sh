#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# A reader of single blocks beside a bulk writer that fills the network to the peer.
# The peer of the comparison is QEMU's initiator, with a writer of the network's rate.
# The array takes BENCH_ARRAY_MS (20), and the network has BENCH_MBIT (250).

: "${BENCH_ARRAY_MS=20}" "${BENCH_MBIT=250}"
LAB_SOCKET=loop LAB_LUN_SIZE=64M
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$LAB_TOP/tests/array/san.sh"
# shellcheck source=tests/bench/fio.sh
. "$LAB_TOP/tests/bench/fio.sh"
LAB_HOSTS=(a b)
jobs=(--size=32m --ramp_time=1 --runtime=10 --percentile_list=99
    --name=reader --rw=randread --bs=4k
    --name=writer --rw=write --bs=1m --iodepth=8 --offset=32m)

ln -s /run/lun{1,2} "$LAB_DIR" # the machine's disk is not measured
lab_up
for host in a b; do
    sed -i '/^address/s/,.*//' "$LAB_DIR/$host/detour.conf"
    in_host $host tc qdisc add dev net1 root tbf rate "${BENCH_MBIT}mbit" burst 128k limit 1500k
done
start_hosts
ctl a redirect "$LAB_LUN" >/dev/null
lab_start plain a qemu-nbd --persistent --shared=4 --format=raw --cache=none \
    "--socket=$(socket a plain)" "iscsi://$(address san san1):3260/$LAB_IQN/2"
eventually nbdinfo --size "$(uri a plain)" || lab_failed "qemu-nbd does not serve"
array rule op=read hold=after "for=$BENCH_ARRAY_MS" >/dev/null
array rule op=write hold=after "for=$BENCH_ARRAY_MS" >/dev/null

for ((round = 0; round < BENCH_ROUNDS; round++)); do
    fio_round plain --ioengine=nbd "--uri=$(uri a plain)" "${jobs[@]}" --rate=$((BENCH_MBIT * 125000))
    fio_round redirected --ioengine=nbd "--uri=$(uri a)" "${jobs[@]}"
done
check "the load has stayed on the network" route_is a "redirected b"
for name in plain redirected; do
    p99=$(fio_median $name '.jobs[0].read.clat_ns.percentile[] / 1e6')
    mbit=$(fio_median $name '.jobs[1].write.bw_bytes / 125000')
    diag "$name: the reader's p99 is $p99 ms, and the writer has $mbit Mbit/s"
done
lab_end
