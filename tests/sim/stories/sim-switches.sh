#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: quick
# A planned change of route waits for no timer.

# shellcheck source=tests/lib/sim.sh
. "$(dirname "$0")/../../lib/sim.sh"

site=(seeds=2 bulk=no think_ms=10 failback_s=1)
SMOOTH='wait < 0.1 && others < 0.1 && resets == 0'

check "a host is redirected to one peer after another, and returns" \
    holds "$SMOOTH && failovers >= 1 && fences == 0" "${site[@]}" story='redirect-to:1+3 redirect-to:1@1+2 redirect-to:1@2+1'
check "its peers are drained in turn" \
    holds "$SMOOTH && failovers >= 2 && fences == 0" "${site[@]}" story='redirect:1+4 drain:2@1+2 drain:3@2+2'

# These begin with a failover, whose pause and fence do not count.
site+=(since_ms=3000)
check "a host fails back" holds "$SMOOTH && failovers == 1 && fences <= 1" "${site[@]}" story=cut:1+4
check "the proxy that serves it is restarted" \
    holds "$SMOOTH && failovers >= 2 && fences <= 1" "${site[@]}" story='unplug:1+8 stop-proxy:2@4+1 stop-proxy:3@6+1'
check "a redirect to a peer without paths is refused" \
    holds "$SMOOTH && failovers == 1 && fences <= 1" "${site[@]}" hosts=2 story='unplug:2+6 redirect-to:1@4+1'

check "hosts on their local paths do not notice the loss of the cluster network" \
    holds "$SMOOTH && failovers + fences == 0" "${site[@]}" since_ms=0 story=isolate+5
tap_end
