#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# plugin-reload.sh with clients on the plugin's own socket.
# make fault only
LAB_SOCKET=loop exec bash "$(dirname "$0")/plugin-reload.sh"
