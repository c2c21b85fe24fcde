#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: kernel-hosts
# busy-array.sh on NVMe over TCP.
TRANSPORT=nvme exec bash "$(dirname "$0")/busy-array.sh"
