# SPDX-License-Identifier: BSD-3-Clause
# Puts the hosts of kernel.sh on NVMe over TCP.  Use it like fc.sh.
# shellcheck shell=bash
#
#     each host ==two controllers== gateway (Linux's NVMe target) --iSCSI-- the test array
#
# The gateway keeps the reservations.  The array's rules can delay or fail reads and writes,
# but cannot tell the hosts apart.

# shellcheck source=tests/array/san.sh
. "$LAB_TOP/tests/array/san.sh"
# shellcheck disable=SC2034 # for the lab
KERNEL_DEVICE=/dev/disk/by-id/nvme-lab

kernel_plug() {
    local dir=$LAB_DIR/kernel-$1
    if [[ $1 == gw ]]; then
        echo GATEWAY=yes >>"$dir/settings"
        printf 'node.session.%s = 1024\n' cmds_max queue_depth >>"$dir/iscsid.conf"
        return
    fi
    printf '%s=%q\n' TARGET "nqn.${LAB_IQN#iqn.}" PORTALS "$(address gw san1) $(address gw san2)" \
        NVME_OPTIONS ,queue_size=32 >>"$dir/settings" # as deep as a SCSI disk
    ! running kernel-gw || return 0
    kernel_boot gw && kernel_wait gw &&
        in_host gw "$LAB_TOP/tests/lib/kernel-nvme" serve >>"$LAB_DIR/log/gateway" 2>&1
}
