#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: guest
# The scenarios of /dev/detour/NAME with the nbd driver, on this kernel.
export LAB_KERNEL=7.3 LAB_DRIVER=nbd
export LAB_SCENARIOS="device resent writers left-to-kernel driver memory"
exec bash "$(dirname "$0")/../../lab/one-guest.sh"
