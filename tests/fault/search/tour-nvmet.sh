#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: kernel-hosts qemu-nbd
# The tour on Linux's NVMe target, with ANA changes.
TARGET=nvmet
# shellcheck source=tests/tour/targets.sh
. "$(dirname "$0")/../../tour/targets.sh"
target_up "$@"
add_events transition takeover power_loss
tour --lun "${TARGET_NQN}2/2" --lun "${TARGET_NQN}2/3" --plain-lun "${TARGET_NQN}2/1" --proofs 5 "$@"
