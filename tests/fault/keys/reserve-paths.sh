#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: kernel-hosts
# detourctl reserve runs on a while a path or a proxy is down.
#
# Goal: it refuses, and names host and path.  A host that has stopped in order does not count.

LAB_BACKEND=kernel
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$(dirname "$0")/../../array/san.sh"
LAB_LUN_CONFIG+=$'\nreserve = manual'

reserve() { in_host a "$BUILD/detourctl" --config "$LAB_DIR/a/detour.conf" reserve "$LAB_LUN"; }
names() { [[ $(reserve) =~ $1 ]]; }
holders() { array keys | grep -c holds; }
has_lost_a_path() { [[ $(field "proxy-$1" '[.luns[0].lun_status.paths[].state] | sort | join(" ")') == 'failed good' ]]; }
lose_path() { cut_path "$1" 1 && within 60000 has_lost_a_path "$1"; }

lab_up
start_hosts
{ lose_path a && lose_path b; } || lab_failed "the paths stay up"
check_fails "a path of this host is down" 'a: path sd. is down' reserve
check_fails "so is one of another host" 'b: path sd. is down' reserve
heal_path a 1
heal_path b 1
stop_proxy c >/dev/null
check "the paths return, but c runs without a proxy" \
    within 90000 names $'no key\n  c: its proxy does not respond\nRestore'
is "the LUN is not reserved so far" "$(holders)" 0

stop_plugin c >/dev/null
check "c has stopped in order: reserve succeeds" reserve
is "the LUN is reserved" "$(holders)" 1
lab_end
