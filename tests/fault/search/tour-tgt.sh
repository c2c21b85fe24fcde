#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: kernel-hosts qemu-nbd tgtd
# The tour on tgt, with 512e sectors.  The plain host goes first, on the same LUN.
TARGET=tgt
# shellcheck source=tests/tour/targets.sh
. "$(dirname "$0")/../../tour/targets.sh"
target_up "$@"
add_events power_loss
tour --lun 3 --lun 4 --proofs 5 "$@"
