#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: kernel-hosts
# Twenty VMs start on a, while c is silent for one reason after another.  Each fence
# on this array takes a LUN RESET.
#
# Goal: no fence for a host that proves its life or was shut down, and one if it is off.

LAB_BACKEND=kernel
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$(dirname "$0")/../../array/san.sh"

LAB_LUN_CONFIG="probe_timeout = 10s
io_timeout = 25s
link_timeout = 5s
open_timeout = 15s"

resets() { array log | grep -c 'task done'; }

# costs RESETS REASON [OPTION...] - four starts at a time, as Proxmox VE has it.
costs() {
    local before started
    before=$(resets)
    started=$(for _ in {1..5}; do
        for _ in {1..4}; do ask_gone a --any --wait 60s "${@:3}" & done
        wait
    done | grep -cE '^all clear')
    is "$2: starts and resets" "$started $(($(resets) - before))" "20 $1"
}

# Proxies remember their fences.
begin_again() {
    stop_proxy a >/dev/null
    start_proxy a
    { eventually proxy_is a serving && within 60000 proxy_is c serving &&
        within 60000 peers_serve c; } || lab_failed "the hosts are not ready"
}

lab_up
array set vendor LIO-ORG >/dev/null
start_hosts

nft "add table bridge apart
    add chain bridge apart hosts { type filter hook forward priority 0; }
    add rule bridge apart hosts iifname \"a-net*\" oifname \"c-net*\" drop"
costs 0 "only a cannot reach c"
nft delete table bridge apart

stop_proxy c >/dev/null
costs 0 "its proxy is stopped"
stop_plugin c >/dev/null
costs 0 "it is shut down" --off-if true

start_proxy c
start_plugin c
begin_again
lab_signal proxy-c STOP
costs 0 "its proxy is frozen"
lab_signal proxy-c CONT

begin_again
power_off c
costs 1 "it is off" --off-if true
lab_end
