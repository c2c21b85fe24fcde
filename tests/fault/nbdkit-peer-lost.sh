#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# peer-lost.sh with clients on nbdkit's socket.
# make fault only
LAB_SOCKET=nbdkit exec bash "$(dirname "$0")/peer-lost.sh"
