#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: namespaces
# Faults that leave the route and the paths as they are.
#
# Goal: detourctl status names each of them.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$(dirname "$0")/../../array/san.sh"
LAB_HOSTS=(a) LAB_SOCKET=both LAB_LUN_CONFIG="reserve = auto"
lab_up
start_plugin a
expect_route a local

detourctl() { in_host a "$BUILD/detourctl" --config "$LAB_DIR/a/detour.conf" "$@"; }
shows() { [[ $(detourctl status --brief | tr -s ' \n' ' ') =~ $1 ]]; }

# write_at OFFSET
write_at() {
    nbd_python '
import nbd, sys
h = nbd.NBD()
h.set_strict_mode(0)
h.connect_uri(sys.argv[1])
h.pwrite(bytes(4096), int(sys.argv[2]))' "$(uri a)" "$1"
}

check "status passes" eventually detourctl status

check "the LUN is reserved" eventually shows '[0-9] reserved '
sed -i 's/^reserve = .*/reserve = never/' "$LAB_DIR/a/detour.conf"
check "reserve = never is applied" eventually detourctl reload disk
check "PROTECTION shows that the reservation remains" eventually shows ' held '
check "so does the message" shows 'still holds the reservation'
check "it is removed" detourctl unreserve disk
check "PROTECTION follows" eventually shows ' none '

check_fails "a misaligned write fails" EINVAL write_at 1
is "and is not counted" "$(field plugin-a-vm .errors.count)" 0
array rule op=write lba=8 sense=7/27/07 >/dev/null
check_fails "a write to a full pool fails" ENOSPC write_at 4096
check_fails "status fails" 'I/O errors on disk' detourctl status --brief
check "and gives the cause" shows 'write failed with ENOSPC .* out of space'

is "no socket is missing" "$(field plugin-a-vm '.lost_sockets | length')" 0
for name in vm.nbd vm.fast; do
    rm "$LAB_RUN/a/$name"
    check "status reports that $name is gone" shows "fail: Missing socket for disk: .*/$name"
done
lab_end
