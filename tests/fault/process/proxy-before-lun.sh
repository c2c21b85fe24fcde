#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: namespaces
# The proxy, and a plugin, start before the LUN exists.
#
# Goal: they wait and say so; when the LUN appears they serve, by themselves.
# Timeline: 0 started, not serving; the LUN appears; serving.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"

lab_up
tgt --op delete --mode logicalunit --tid 1 --lun 1
start_proxy b
start_plugin a
check "the proxy does not serve" proxy_is b "[!s]*"
check_fails "a client is told so" "handshake: server" \
    in_host a timeout $((PATIENCE_MS / 1000)) nbdinfo --size "$(proxy_uri a b)"
check "the plugin is not local" route_is a "[!l]*"
san_lun 1
check "the proxy serves by itself" eventually proxy_is b serving
check "a client is served" \
    in_host a timeout $((PATIENCE_MS / 1000)) nbdinfo --size "$(proxy_uri a b)"
expect_route a local
load_start a
expect_io a
expect_no_error a
lab_end
