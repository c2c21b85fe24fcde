#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: root namespaces idle debootstrap
# The README's commands on a bare Debian 13.
exec "$(dirname "$0")/../../.ci/bare-debian" trixie
