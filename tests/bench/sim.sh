#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# How many seeds of three hosts the simulator runs in a minute of CPU time.
set -u

seeds=${SEEDS:-500}
TIMEFORMAT='%U %S'
{ time "${BUILD:-build}/sim/sim" hosts=3 "seeds=$seeds" "failures=$seeds" shrink=0; } 2>&1 |
    awk -v seeds="$seeds" 'END {
        printf "simulator: %.0f seeds a minute; the goal is 500\n", 60 * seeds / ($1 + $2) }'
