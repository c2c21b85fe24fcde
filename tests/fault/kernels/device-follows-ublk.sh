#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: kernel-hosts
# device-follows.sh with a ublk device.
KERNEL_UBLK=1 exec bash "$(dirname "$0")/device-follows.sh"
