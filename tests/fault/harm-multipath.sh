#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# make fault only
# make harm in small, on real dm-multipath: tests/lab/inside/harm.sh.
# HARM_SEEDS="N..." chooses other seeds.
export LAB_SCENARIOS=harm HARM_SEEDS=${HARM_SEEDS:-9 15}
exec bash "$(dirname "$0")/../lab/one-guest.sh"
