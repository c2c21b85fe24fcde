#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: kernel-hosts
# Host c has one registration on Linux's NVMe target, and stops in order.
#
# Goal: a start does not fence it.  Once it has written again and lost power, a start does.

LAB_BACKEND=kernel KERNEL_ARRAYS=1
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/lib/nvme.sh
. "$LAB_LIB/nvme.sh"
LAB_LUN_CONFIG='' LAB_START_MS=60000

fences_of_c() { cat "$LAB_DIR"/log/proxy-[ab] | grep -c 'fenced c,'; }

# start_costs FENCES SITUATION
start_costs() {
    local began
    began=$(now_ms)
    check "$2: a VM starts" ask_gone a --any --wait 60s
    is "$2: fences so far (the start took $(($(now_ms) - began)) ms)" "$(fences_of_c)" "$1"
}

lab_up
start_hosts
within 30000 none_pending || lab_failed "the LUN is not reserved"
start_costs 0 "all hosts run"

stop_plugin c >/dev/null
stop_proxy c >/dev/null
start_costs 0 "c has just stopped"
start_costs 0 "c is still stopped"

start_proxy c
start_plugin c
within 30000 route_is c local || lab_failed "c does not return"
is "c writes again" "$(nbd_python "import nbd; h = nbd.NBD(); h.connect_uri('$(uri c)'); $(writes 1 7)" && on_lun 7)" 1
power_off c
start_costs 1 "c has lost power"
lab_end
