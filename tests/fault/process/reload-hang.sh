#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: namespaces fuse
# detour.conf is changed and reloaded while one LUN hangs.
#
# Goal: the proxy goes on with what it has, and says when to reload again: a new
# process could not begin before the kernel has given everything back.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck disable=SC2034 # the lab reads it
LAB_FENCE=drain
LAB_HOSTS=(a b)
# shellcheck source=tests/lib/hang.sh
. "$(dirname "$0")/../../lib/hang.sh"

state_is() { # LUN STATE
    [[ $(field proxy-b ".luns[] | select(.lun == \"$1\") | .state") == "$2" ]]
}

hang_start
lab_up
start_proxy b
check "b serves" eventually proxy_is b serving
truncate -s 16M "$LAB_DIR/second"
printf '\n[lun second]\ndevice = %s\nfence = drain\n' "$LAB_DIR/second" \
    >>"$LAB_DIR/b/detour.conf"
hang hold >/dev/null
check "its LUN hangs" eventually state_is disk waiting
kill -HUP "${LAB_PID[proxy-b]}"
check "a reload has to wait" eventually \
    logged proxy-b "not applied: requests of lun disk hang"
check "and the proxy still answers" state_is disk waiting
hang go >/dev/null
check "the LUN is back" eventually state_is disk serving
kill -HUP "${LAB_PID[proxy-b]}"
check "now a reload adds the other one" eventually state_is second serving
lab_end
