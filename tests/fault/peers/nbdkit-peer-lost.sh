#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: namespaces
# peer-lost.sh with clients on nbdkit's socket.
LAB_SOCKET=nbdkit exec bash "$(dirname "$0")/peer-lost.sh"
