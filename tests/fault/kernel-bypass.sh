#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# bypass.sh on hosts with kernels of their own and dm-multipath.
# make fault only
LAB_BACKEND=kernel exec bash "$(dirname "$0")/bypass.sh" "$@"
