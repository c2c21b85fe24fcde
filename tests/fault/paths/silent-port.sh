#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: kernel-hosts
# A port reports a reset, and then refuses INQUIRY.  It passes multipathd's test,
# so dm-multipath keeps using it.
#
# Goal: that path is failed, I/O continues on the other, and the path returns.

LAB_BACKEND=kernel
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$(dirname "$0")/../../array/san.sh"
LAB_HOSTS=(a)

was_failed() { grep -q 'failing this path' "$LAB_DIR"/log/{plugin-a-vm,proxy-a}; }
writes_on_port_2() {
    [[ $(vm "$(writes 2 8)") == ok ]] && array log | grep -E " 2 1 [28]a0*40" >/dev/null
}

lab_up
start_proxy a
start_plugin a
expect_route a local 60000
array rule name=mute port=2 op=inquiry sense=2/04/01 >/dev/null
array rule port=2 op=ready count=1 sense=6/29/00 >/dev/null
check "the path is failed" within 60000 was_failed
is "I/O continues" "$(vm "$(writes 1 7); h.flush()") $(on_lun 7)" "ok 1"
array forget mute >/dev/null
check "the path is used again once it answers" within 60000 writes_on_port_2
lab_end
