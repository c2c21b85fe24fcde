#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: root namespaces git
# packages.sh on Debian 13, with packages that a bare system has built from a git URL.
MACHINE_SUITE=trixie exec bash "$(dirname "$0")/packages.sh"
