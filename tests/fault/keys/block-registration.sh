#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: guest
# Registrations and detourctl prove on dm-multipath, each in a guest.
LAB_SCENARIOS="registration prove" exec bash "$(dirname "$0")/../../lab/one-guest.sh"
