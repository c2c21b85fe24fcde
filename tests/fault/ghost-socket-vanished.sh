#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# ghost-vanished.sh with clients on the plugin's own socket.
LAB_SOCKET=loop exec bash "$(dirname "$0")/ghost-vanished.sh"
