#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: guest
# /dev/detour/NAME on Linux 7.3: the choice of the driver, and QEMU's writes
# through nbd.  tests/fault/kernels/kernel-*.sh run all device scenarios on each kernel.
# driver = auto selects ublk only from Linux 6.16 on, so this needs Debian's backports,
# which drop old series.
export LAB_KERNEL=7.3+ LAB_SCENARIOS="writers driver"
exec bash "$(dirname "$0")/one-guest.sh"
