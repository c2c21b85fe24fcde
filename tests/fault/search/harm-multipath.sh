#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: kernel-hosts idle
# A seed of make harm on dm-multipath.  The array holds writes while a host loses its
# paths, and then its peer.
# shellcheck source=tests/harm/tap.sh
. "$(dirname "$0")/../../harm/tap.sh"

harm_passes kernel paths_lost peer_lost
tap_end
