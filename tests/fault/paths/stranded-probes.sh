#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: kernel-hosts
# A port in use answers NOT READY, and catches the probes of plugin and proxy.  multipathd
# then fails its path, but Linux repeats those reads there for three minutes.
#
# Goal: both processes find that the other path works, and the proxy serves peers.

LAB_BACKEND=kernel
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$(dirname "$0")/../../array/san.sh"
LAB_HOSTS=(a)

# both_say TEXT - the latest path state in each process's log
both_say() {
    local name
    for name in plugin-a-vm proxy-a; do
        [[ $(grep ': verdict ' "$LAB_DIR/log/$name" | tail -n 1) == *"$1"* ]] || return 1
    done
}

no_probe_hangs() {
    local name
    for name in plugin-a-vm proxy-a; do
        [[ $(field $name tojson) == *'"1 of 2 paths work"'* ]] || return 1
    done
}

lab_up
start_proxy a
start_plugin a
expect_route a local 60000
array rule port=2 op=read sense=2/04/01 >/dev/null
check "probes hang" within 60000 both_say "a probe timed out"
array rule port=2 op=ready sense=2/04/01 >/dev/null
check "the other path counts again" within 60000 no_probe_hangs
check "the proxy serves" eventually proxy_is a serving
is "I/O works" "$(vm "$(writes 1 7); h.flush()") $(on_lun 7)" "ok 1"
array forget all >/dev/null
check "the path returns" within 60000 both_say "all 2 paths work"
lab_end
