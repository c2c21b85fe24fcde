#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: guest
# Linux's NVMe target cannot abort: tests/lab/inside/nvme-unfit.sh, in a guest.
export LAB_KERNEL=6.17 LAB_SCENARIOS=nvme-unfit
exec bash "$(dirname "$0")/../../lab/one-guest.sh"
