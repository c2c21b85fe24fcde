#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: kernel-hosts
# busy-array.sh on Fibre Channel (software FCoE).
TRANSPORT='fc' exec bash "$(dirname "$0")/busy-array.sh"
