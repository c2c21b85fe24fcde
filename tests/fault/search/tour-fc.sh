#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: kernel-hosts qemu-nbd nft
# The tour over Fibre Channel (software FCoE), with that transport's own faults.
# The hosts begin with a vendor's multipath settings, and detourctl init adapts them.
# Arguments choose steps, and LOGS=DIRECTORY keeps the logs.
# shellcheck disable=SC2034 # for the libraries
set -u
LAB_BACKEND=kernel LAB_CONTROL=plain KERNEL_ARRAYS=1 LAB_SOCKET=both LAB_LUN_SIZE=64M LAB_SLOW=${LAB_SLOW:-2}
TRANSPORT=fc ARRAY_VOLUMES=4 PLAIN_LUN=2 MORE_LUNS=(3 4) RATE=30 DRIVER=ublk PROOFS=1 EVENTS=()
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
# shellcheck source=tests/tour/cluster.sh
. "$LAB_TOP/tests/tour/cluster.sh"
# shellcheck source=tests/tour/steps.sh
. "$LAB_TOP/tests/tour/steps.sh"
# shellcheck source=tests/lib/fc.sh
. "$LAB_TOP/tests/lib/fc.sh"
# shellcheck source=tests/tour/fc-steps.sh
. "$LAB_TOP/tests/tour/fc-steps.sh"

naa() {
    local volumes=(1 "${MORE_LUNS[@]}")
    printf '6de70c%026x' "${volumes[${NTH:-1} - 1]}"
}

lun_identity() {
    echo "wwid = naa.$(naa)"
}

# Linux finds the LUNs in any order.
map_alias() {
    printf '%s\n' 'multipath {' "wwid 3$(naa)" "alias $(basename "$(lun_device)")" '}'
}

# /etc/multipath outlasts a boot.  At first the array's entry queues, as many vendors ask, so
# multipathd makes dev_loss_tmo infinite.  Version 0.9.4 does that only if a value is set.
kernel_adjust() {
    if [[ $1 == [abc] ]]; then
        echo "MORE_LUNS='${MORE_LUNS[*]}'" >>"$2/settings"
        printf '%s\n' 'multipaths {' "$(each_lun map_alias)" '}' >>"$2/multipath.conf"
    fi
    sed -i '/no_path_retry/d; /fast_io_fail_tmo/d' "$2/multipath.conf"
    [[ -d $2/multipath ]] ||
        vendor_settings "$1" 'no_path_retry queue' 'fast_io_fail_tmo 5' 'dev_loss_tmo 30'
}

(($# == 0)) || STEPS=("$@")
for step in "${STEPS[@]}"; do
    [[ ${TITLE[$step]-} ]] || bail_out "there is no step $step"
done
lab_enter "$@"
trap 'keep_logs; rm -rf "$LAB_DIR"' EXIT

LAB_LUN_CONFIG=$(each_lun lun_section)
lab_up
SECTORS=$(sectors "$KERNEL_DEVICE")
for h in "${LAB_HOSTS[@]}"; do run_init "$h"; done
prove_array
vm_up plain "$KERNEL_DEVICE"
cluster_up
take_steps "${LAB_HOSTS[@]}" plain
cluster_down
lab_end
print_table
((TAP_FAILED == 0))
