#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: namespaces
# The array maps another volume to host a's LUN number, and detour restarts.
#
# Goal: no plugin and no proxy uses the other volume until the administrator
# sets wwid or changes device.
# Timeline: none.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$(dirname "$0")/../../array/san.sh"
LAB_HOSTS=(a b)

proxy_refuses() {
    [[ $(field proxy-a '.luns[0].lun_status.verdict.reason') == *wwid* ]]
}

plugin_refuses() {
    [[ $(field plugin-a-vm .lun_status.verdict.reason) == *wwid* ]]
}

restart_a() {
    stop_plugin a >/dev/null
    stop_proxy a >/dev/null
    start_proxy a
    start_plugin a
}

lab_up
start_hosts
is "a writes to its LUN" "$(vm "$(writes 1 1)")" ok

array rule 'initiator=*:a' volume=2 >/dev/null
restart_a
expect_route a "redirected b"
is "after a clean restart a write reaches the original LUN" \
    "$(vm "$(writes 2 2)") $(on_lun 2)" "ok 2"
check "the proxy refuses the other volume" eventually proxy_refuses
check "the plugin names its record" logged plugin-a-vm "/state/.*set wwid"
check "the proxy names its record" logged proxy-a "@wwid.*set wwid"

kill_plugin a
start_plugin a
check "after a crash the status says how to accept the other volume" \
    eventually plugin_refuses

stop_plugin a >/dev/null
rm "$LAB_DIR"/a/state/*.vm
start_plugin a
expect_route a "redirected b"
is "a client without a state file also uses the original LUN" \
    "$(vm "$(writes 3 3)") $(on_lun 3)" "ok 3"
is "the other volume has no data and no key" \
    "$(stat -c %b "$LAB_DIR/lun2") $(array keys 2 | wc -l)" "0 0"

new=$(field plugin-a-vm '.lun_status.paths[0].error' | grep -o 'naa\.[0-9a-f]*' | head -1)
sed -i "/^device = /a wwid = $new" "$LAB_DIR/a/detour.conf"
restart_a
expect_route a local
sed -i '/^wwid = /d' "$LAB_DIR/a/detour.conf"
restart_a
expect_route a local
is "the identity that wwid set stays recorded without it" \
    "$(field plugin-a-vm .lun_status.id)" "$new"
check "the proxy serves the new LUN" eventually proxy_is a serving
lab_end
