#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# flush-fails.sh with clients on the plugin's own socket.
LAB_SOCKET=loop exec bash "$(dirname "$0")/flush-fails.sh"
