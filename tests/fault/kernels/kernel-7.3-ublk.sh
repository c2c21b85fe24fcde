#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: guest
# The scenarios of /dev/detour/NAME with the ublk driver, on Linux 7.3.
export LAB_KERNEL=7.3 LAB_DRIVER=ublk
export LAB_SCENARIOS="device resent writers left-to-kernel memory"
exec bash "$(dirname "$0")/../../lab/one-guest.sh"
