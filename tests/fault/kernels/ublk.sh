#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: guest
# /dev/detour/NAME by the kernel's ublk driver: what tests/lab/device.sh shows of
# the nbd driver, but for growth, in a guest whose kernel has it.
export LAB_KERNEL=6.12 LAB_DRIVER=ublk
export LAB_SCENARIOS="resent device left-to-kernel writers"
exec bash "$(dirname "$0")/../../lab/device.sh"
