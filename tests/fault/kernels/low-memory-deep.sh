#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: kernel-hosts
# low-memory.sh with ublk_deep = yes.
LAB_UBLK_DEEP=1 exec bash "$(dirname "$0")/low-memory.sh"
