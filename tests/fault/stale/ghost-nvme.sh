#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: guest
# fence = pr and detourctl prove with Linux's NVMe target, each in its own guest.
# Linux 6.17 has reservations in its target, and no ioctl yet to read the keys.
export LAB_KERNEL=${LAB_KERNEL:-6.17} LAB_SCENARIOS="nvme-fence nvme-prove"
exec bash "$(dirname "$0")/../../lab/one-guest.sh"
