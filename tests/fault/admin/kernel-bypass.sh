#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: kernel-hosts idle
# bypass.sh on hosts with kernels of their own and dm-multipath.
LAB_BACKEND=kernel exec bash "$(dirname "$0")/bypass.sh" "$@"
