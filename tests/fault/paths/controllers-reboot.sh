#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: kernel-hosts idle
# Both controllers reboot in turn, under load on three hosts and on plain multipath.
#
# Goal: no failover, no LUN RESET, and no pause more than 3 s above the control's.
# shellcheck source=tests/harm/tap.sh
. "$(dirname "$0")/../../harm/tap.sh"

harm_run --backend kernel --episodes rolling_reboot
is "the search finds no failure" "$(harm_says .failures)" "{}"
diag "$(harm_says '.story[]')"
tap_end
