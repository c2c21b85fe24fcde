#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: guest
# LVM volumes move onto detour and back while in use: tests/lab/inside/adopt.sh.
export LAB_SCENARIOS=adopt SCENARIO_SECONDS=600
exec bash "$(dirname "$0")/../../lab/one-guest.sh"
