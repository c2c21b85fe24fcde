#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: guest
# plugin-deaths.sh, on a device of the kernel's ublk driver.
export LAB_KERNEL=6.12 LAB_DRIVER=ublk
exec bash "$(dirname "$0")/plugin-deaths.sh"
