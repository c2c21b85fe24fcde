#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: namespaces idle qemu-system-x86_64
# vm-restart.sh with a Linux guest on vhost-user-blk, with two queues.
LAB_VHOST=1 exec bash "$(dirname "$0")/vm-restart.sh"
