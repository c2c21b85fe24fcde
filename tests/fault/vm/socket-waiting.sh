#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: namespaces
# Requests that wait in the array, on the plugin's own socket.
#
# Goal: they hold up no other request, on their connection or another one, and
# the plugin stays within its memory.  A bad block fails only its own request,
# also when that runs in pieces.
# Timeline: each 8 MiB of waiting writes delay the next request by 0.5 s.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$(dirname "$0")/../../array/san.sh"

# shellcheck disable=SC2034 # the lab reads them
LAB_HOSTS=(a b) LAB_SOCKET=loop LAB_LUN_CONFIG=$'probe_timeout = 10s\nio_timeout = 10s'
lab_up
start_hosts
pid=${LAB_PID[plugin-a-vm]}
client() {
    python3 "$(dirname "$0")/../../cli/socket-client.py" "$1" "$(socket a)" "$pid"
}

array rule lba=6144-6144 sense=3/11/00 >/dev/null
check "a bad block fails only its requests" client bad_block
is "a read in chunks reports it too" "$(nbd_python '
import sys, nbd
h = nbd.NBD()
h.connect_uri(sys.argv[1])
assert len(h.pread(9 << 20, 4 << 20)) == 9 << 20
try: h.pread(9 << 20, 0)
except nbd.Error as e: print(e.errno, len(h.pread(512, 0)))' "$(uri a)")" "EIO 512"

array rule op=write lba=102400-300000 sense=2/04/14 >/dev/null
check "waiting writes hold up no read" client waiting
peak=$(awk '/^VmHWM/ { print int($2 / 1024) }' "/proc/$pid/status")
[[ ${SANITIZE-} ]] ||
    check "the plugin never used more than 64 MiB ($peak)" test "$peak" -le 64
lab_end
