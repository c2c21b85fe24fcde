#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: namespaces
# A LUN is removed as in the manual, the array restarts, and the LUN is added again.
#
# Goal: with reserve = manual it stays unreserved.  A reservation that the array
# loses while the LUN is configured is restored, with a log line.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
LAB_HOSTS=(a b)
LAB_LUN_CONFIG="reserve = manual"
lab_up
conf=$LAB_DIR/b/detour.conf

restart_array() {
    lab_kill tgtd KILL
    in_host san nft delete table ip lab
    san_up || lab_failed "the array does not restart"
}
reservation_is() {
    [[ $(field proxy-b '.luns[0].lun_status.reservation.state') == "$1" ]]
}

start_proxy b
reserve_lun a
check "b records the reservation" eventually test -e "$LAB_DIR/b/state/disk@.reserved"
stop_proxy b
restart_array
start_proxy b
check "a lost reservation is restored" eventually reservation_is reserved
check "and that is logged" logged proxy-b "reserving it, because it was reserved before"

stop_proxy b
check "the LUN is released" \
    in_host a "$BUILD/detourctl" --config "$LAB_DIR/a/detour.conf" release disk b
truncate -s 16M "$LAB_DIR/second"
sed -i '/^\[lun/,$d' "$conf"
printf '[lun second]\ndevice = %s\nfence = drain\n' "$LAB_DIR/second" >>"$conf"
start_proxy b
stop_proxy b
restart_array
host_config b
start_proxy b
check "added again, it is served" eventually proxy_is b serving
check "and not reserved" reservation_is pending
check "so that other initiators can write" in_host a timeout 20 qemu-io -f raw \
    -c "write 1M 4k" "iscsi://$(address san san1)/$LAB_IQN/1"
lab_end
