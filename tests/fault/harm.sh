#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# Two seeds of make harm.  Seed 1 never heals: blocks that always fail, and a
# controller failover.  Seed 4 heals: latency, and a port that hangs.
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../lib/lab.sh"

lab_possible || skip_all "no namespaces here: neither root nor user namespaces"
export BUILD
check "detour does no worse than a plain initiator" \
    "$LAB_TOP/tests/harm/harm" 1 4
tap_end
