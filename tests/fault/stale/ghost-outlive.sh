#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: guest
# Writes that outlive their process, on Debian's newest kernel, so that a change of
# Linux fails a test: tests/lab/inside/outlive.sh.
export LAB_KERNEL=${LAB_KERNEL:-newest} LAB_SCENARIOS=outlive LAB_OURS=tests/tools/outlive
export GHOST_ROUNDS=${GHOST_ROUNDS:-1}
exec bash "$(dirname "$0")/../../lab/one-guest.sh"
