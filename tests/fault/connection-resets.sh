#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# The array resets the connections of all hosts, six times.
# make fault only
#
# Goal: no peer is better, so every host stays on its local paths, the LUN is
# reset at most once, and no hold-down grows.
# Timeline: a reset every 3 s; each host logs in again within 2 s.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$(dirname "$0")/../array/san.sh"
# shellcheck disable=SC2034 # for hosts.sh
LAB_LUN_CONFIG="failback_jitter = 0"

lab_up
start_hosts
for h in "${LAB_HOSTS[@]}"; do
    load_start "$h" --rate 25 --depth 4
done
for _ in 1 2 3 4 5 6; do
    nap 3000
    in_host san ss -K sport = 3260 >/dev/null 2>&1
done
for h in "${LAB_HOSTS[@]}"; do
    expect_io "$h" 10000
    is "$h has not failed over" "$(field "plugin-$h-vm" .route.redirected_s)" 0
    is "and its hold-down is 10 s" "$(field "plugin-$h-vm" .route.hold_down_s)" 10
done
check "the LUN was reset at most once" \
    test "$(array log | grep -c 'task done')" -le 1
for h in "${LAB_HOSTS[@]}"; do
    expect_no_error "$h"
done
lab_end
