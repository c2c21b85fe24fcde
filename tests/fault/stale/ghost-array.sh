#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: guest
# A write that hangs in the array, behind the kernel's dm-multipath: in a guest,
# where tests/lab/inside/array.sh tells the story.
LAB_SCENARIOS=array exec bash "$(dirname "$0")/../../lab/one-guest.sh"
