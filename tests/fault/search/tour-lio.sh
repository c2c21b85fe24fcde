#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: kernel-hosts qemu-nbd
# The tour on LIO, with ALUA changes and 4 KiB sectors.
TARGET=lio SECTOR=${SECTOR:-4096}
# shellcheck source=tests/tour/targets.sh
. "$(dirname "$0")/../../tour/targets.sh"
target_up "$@"
add_events transition takeover power_loss
tour --lun 3 --lun 4 --plain-lun 2 --proofs 5 "$@"
