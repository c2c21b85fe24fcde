#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: quick
# A host loses its only path under a verifying load, fails over through TLS, and
# fails back.  All runs on the loopback interface, so it needs no privilege.  Each
# host has a port of its own on the array, and a's port becomes unavailable.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../lib/lab.sh"
# shellcheck source=tests/array/san.sh
. "$(dirname "$0")/../array/san.sh"
LAB_HOSTS=(a b) LAB_FENCE=pr LAB_SOCKET=loop
lab_enter_loopback

ports=()
for h in a b; do
    portal=$(address $h san1):$(lab_port)
    ports+=(--port "$portal")
    LAB_DEVICE[$h]=iscsi://$portal/$LAB_IQN/1
done
lab_up
lab_start array san "$BUILD/tests/tools/array" --control "$LAB_RUN/array" \
    --target "$LAB_IQN" "${ports[@]}" "$LAB_DIR/lun1"
eventually array held || lab_failed "the array does not start"
start_hosts
check "the LUN is reserved" eventually none_pending
load_start a --rate 400
blockcheck_start a
expect_io a

array port 1 3
expect_route a "redirected b"
expect_io a
is "b's proxy carries a" "$(field proxy-b '[.luns[0].sessions[].host] | unique[]')" a

array port 1 0
expect_route a local
expect_io a
blockcheck_ok a
expect_no_error a
lab_end
