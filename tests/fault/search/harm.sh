#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: namespaces
# A seed of make harm over iscsi://.  The array holds writes while a host loses its
# paths, its peer and its plugin.  Without the fence, the judge must object.
# shellcheck source=tests/harm/tap.sh
. "$(dirname "$0")/../../harm/tap.sh"

harm_passes iscsi paths_lost peer_lost peer_lost_failback plugin_dies
harm_run --without fence --episodes paths_lost peer_lost
is "without the fence, the judge finds a stale write" \
    "$(harm_says '.failures["wrong data"] | length > 0')" true
((TAP_FAILED == 0)) || diag "$(harm_says '.story[]?, .failures')"
tap_end
