#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: quick
# Simulated stories with several event loops on one gate, as ublk has them.

# shellcheck source=tests/lib/sim.sh
. "$(dirname "$0")/../../lib/sim.sh"

site=(seeds=2 loops=4 depth=8 think_ms=50 bulk=no failback_s=2)
check "no loop sleeps through another one's write or a peer's reply" \
    holds 'failovers == 1 && wait < 0.5' "${site[@]}" io_us=8000 story=redirect:1+4
check "all loops leave silent paths together" \
    holds '!stale && failovers == 1 && wait < 1.5' "${site[@]}" story=cut:1+4
check "the next plugin waits for the writes of every loop" \
    holds '!stale' "${site[@]}" story='hang:1+4 kill-plugin:1@0.1'
check "a flush that fails in one loop is not hidden by another" \
    holds 'failovers == 1' "${site[@]}" cache=yes story='bad-flush+6 redirect:1@2+2'
check "nor is the failure of a flush that was abandoned at a failover" \
    holds 'failovers >= 1' "${site[@]}" seeds=6 think_ms=100 depth=32 cache=yes fence=drain \
    story='stall:1+24 bad-flush:1@23+2'
tap_end
