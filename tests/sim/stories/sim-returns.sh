#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: quick
# A path that is new, or has logged in again, can still hide an old write.

# shellcheck source=tests/lib/sim.sh
. "$(dirname "$0")/../../lib/sim.sh"

site=(seeds=2 think_ms=300 bulk=no selector=round-robin)
check "an NVMe controller that has connected late is watched too" \
    holds '!stale && fences >= 1 && wait < 2' "${site[@]}" transport=nvme dev_loss_s=1 since_ms=30000 \
    'story=drop:1/0+15 hang:1/0@35+1 drop:1/0@35.8+5'

tgt=("${site[@]}" think_ms=50 preempt=refused aptpl=refused)
check "on tgt, a write of a lost session needs a reset despite a new login" \
    holds '!stale && resets == 1 && wait < 5.5' "${tgt[@]}" 'story=hang:1/0+3 drop:1/0@1+0.1'
check "so does one that Linux has failed" \
    holds '!stale && resets >= 1' "${tgt[@]}" 'story=hang:1+12 drop:1@1+7 isolate:1@0.5+15'
check "or that a crashed plugin has left" \
    holds '!stale && resets >= 1' "${tgt[@]}" 'story=hang:1/0+3 kill-plugin:1@0.9+3 drop:1/0@1+0.1'
check "a crash alone costs no reset, because the sessions still have the key" \
    holds '!stale && resets == 0' "${tgt[@]}" 'story=hang:1+1 kill-plugin:1@0.9'
check "nor do slow writes" holds 'resets == 0' "${tgt[@]}" story=overload+10
tap_end
