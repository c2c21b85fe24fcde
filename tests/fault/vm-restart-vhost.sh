#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# vm-restart.sh with a Linux guest on vhost-user-blk, with two queues.
# make fault only
LAB_VHOST=1 exec bash "$(dirname "$0")/vm-restart.sh"
