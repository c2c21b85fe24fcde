#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: root kernel-hosts sfdisk mke2fs
# A host that the last release has set up is upgraded, and shuts down with its old processes.
FROM_RELEASE=1 DRIVER=nbd exec "$(dirname "$0")/host-life.sh" "$@"
