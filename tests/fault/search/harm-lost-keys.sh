#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: kernel-hosts
# A seed of make harm over iscsi://.  The array loses all keys twice while it holds
# writes.  No host may wait much longer than plain multipath.
# shellcheck source=tests/harm/tap.sh
. "$(dirname "$0")/../../harm/tap.sh"

harm_passes iscsi key_lost paths_lost key_lost
tap_end
