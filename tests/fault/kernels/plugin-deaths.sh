#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: guest
# LVM and ext4 on /dev/detour/NAME while its plugin is killed 100 times and
# upgraded 20 times: tests/lab/inside/lvm.sh, in a guest.  Outside of make fault
# it is a tenth of that.  Beside it memory.sh: the plugin dies while memory is short.
export LAB_SCENARIOS="lvm memory" LAB_KILLS=10 LAB_UPGRADES=2
[[ ! ${FAULT_ALL-} ]] || LAB_KILLS=100 LAB_UPGRADES=20
exec bash "$(dirname "$0")/../../lab/one-guest.sh"
