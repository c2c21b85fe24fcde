#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: guest
# /dev/detour/NAME, a block device of the kernel's that outlives the plugin: in a
# guest, where tests/lab/inside/device.sh tells the story.
export LAB_SCENARIOS=${LAB_SCENARIOS:-resent device left-to-kernel}
exec bash "$(dirname "$0")/one-guest.sh"
