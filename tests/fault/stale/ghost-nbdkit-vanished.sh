#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: namespaces
# ghost-vanished.sh with clients on nbdkit's socket.
LAB_SOCKET=nbdkit exec bash "$(dirname "$0")/ghost-vanished.sh"
