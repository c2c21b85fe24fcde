#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: kernel-hosts idle
# ghost-peer-kernel.sh with a proxy that is killed before a path returns.
RESTART=1 exec bash "$(dirname "$0")/ghost-peer-kernel.sh" "$@"
