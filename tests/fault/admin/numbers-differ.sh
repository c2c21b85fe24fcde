#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: namespaces
# One host's detour.conf numbers the hosts differently.
#
# Goal: it is not used as a peer, because a fence would miss its keys, and status
# and check say why.  A host that only some files list changes nothing.
# Timeline: c calls itself 9 and b's file has a fourth host; c is corrected.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"

says_why() {
    in_host a "$BUILD/detourctl" --config "$LAB_DIR/a/detour.conf" "$1" |
        tr -s ' \n' ' ' | grep 'its detour.conf has other numbers: .*host c 9 (here 3)'
}

lab_up
sed -i '/^\[host c/,/^port/s/^number = .*/number = 9/' "$LAB_DIR/c/detour.conf"
printf '[host d]\nnumber = 4\naddress = %s\n' "$(address b net1)9" \
    >>"$LAB_DIR/b/detour.conf"
start_proxy b
start_proxy c
start_plugin a
reserve_lun a
check "b, whose file has one more host, is ready" eventually peer_serves a b
check "c serves" eventually proxy_is c serving
check "status says why c is not ready" eventually says_why status
check "and so does check" eventually says_why check
post plugin-a-vm /redirect '{"peer":"c"}' >/dev/null
check "a is not redirected through c" eventually route_is a local
is "c has opened no session" "$(field proxy-c '.luns[0].clients | length')" 0

stop_proxy c
host_config c
start_proxy c
check "with the same numbers, c is ready" eventually peer_serves a c
lab_end
