#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: kernel-hosts lvm
# device-flushes.sh with a ublk device.
KERNEL_UBLK=1 exec bash "$(dirname "$0")/device-flushes.sh"
