# SPDX-License-Identifier: BSD-3-Clause
# Linux's NVMe target on two TCP ports of the guest's loopback; for scenarios.
# shellcheck shell=bash

NVMET=/sys/kernel/config/nvmet
NQN=nqn.2026-11.test.lab:ns
NVME_UUID=5a5a0002-0000-4000-8000-000000000001
declare -A NVME_PORT=([1]=4420 [2]=4421) # loopback of a guest without a network

# nvme_target DEVICE [MODEL] - with reservations, where the kernel has them (6.13).
nvme_target() {
    local s=$NVMET/subsystems/$NQN n p
    mkdir "$s" && echo 1 >"$s/attr_allow_any_host" &&
        echo "${2:-Linux}" >"$s/attr_model" &&
        mkdir "$s/namespaces/1" &&
        echo "$1" >"$s/namespaces/1/device_path" &&
        echo $NVME_UUID >"$s/namespaces/1/device_uuid" || return 1
    [[ ! -e $s/namespaces/1/resv_enable ]] || echo 1 >"$s/namespaces/1/resv_enable"
    echo 1 >"$s/namespaces/1/enable" || return 1
    for n in 1 2; do
        p=$NVMET/ports/$n
        mkdir "$p" && echo tcp >"$p/addr_trtype" &&
            echo ipv4 >"$p/addr_adrfam" && echo 127.0.0.1 >"$p/addr_traddr" &&
            echo "${NVME_PORT[$n]}" >"$p/addr_trsvcid" &&
            ln -s "$s" "$p/subsystems/$NQN" || return 1
    done
}

# nvme_abort_works - after the hosts have connected.  The target's PREEMPT AND
# ABORT waits only for controllers that are older than the namespace
# (lun/disk/quirk.h).
nvme_abort_works() {
    local enable=$NVMET/subsystems/$NQN/namespaces/1/enable
    # While a controller or udev still holds the namespace, it would return as nvme0n2.
    echo 0 >"$enable" && within 10000 no_namespace && udevadm settle &&
        echo 1 >"$enable" || return 1
    # The scan that the target's notice starts can miss it.
    echo 1 | tee /sys/class/nvme/*/rescan_controller >/dev/null
}

no_namespace() {
    ! compgen -G '/sys/block/nvme*'
}

# nvme_connect PORT [HOST] - with that host's NQN and ID; default: a's.
nvme_connect() {
    local host=${2-a}
    printf 'transport=tcp,traddr=127.0.0.1,trsvcid=%s,nqn=%s,reconnect_delay=1,%s' \
        "${NVME_PORT[$1]}" $NQN \
        "hostnqn=$NQN-$host,hostid=5a5a0003-0000-4000-8000-00000000000$host" \
        >/dev/nvme-fabrics
}

ana() {
    echo "$2" >"$NVMET/ports/$1/ana_groups/1/ana_state"
}

# live N - a condition: so many controllers are.
live() {
    (($(cat /sys/class/nvme/*/state | grep -c live) == $1))
}
