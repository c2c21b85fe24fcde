#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: root namespaces debootstrap
# The build and the unit tests with Debian's newest compiler and libraries.  Each CI run has it.
exec "$(dirname "$0")/../../.ci/bare-debian" --unit-tests testing
