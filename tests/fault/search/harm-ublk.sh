#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: kernel-hosts idle
# A seed of make harm with ublk: a host loses its paths, and then an ordinary day follows.
# shellcheck source=tests/harm/tap.sh
. "$(dirname "$0")/../../harm/tap.sh"

harm_passes ublk paths_lost day+controllers_reboot+bulk_job+restarts
tap_end
