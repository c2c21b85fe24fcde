#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: namespaces
# A redirected host dies while its peer's write is in the array, and the peer loses
# its paths.  Nobody runs detourctl gone, as with sanlock or o2cb.
#
# Goal: the peer has itself fenced, and a later write of another host stays.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$(dirname "$0")/../../array/san.sh"

LAB_LUN_CONFIG="io_timeout = 25s"

lab_up
start_hosts
stop plugin-c-vm # its failover must not be what fences c
ctl b redirect "$LAB_LUN" c >/dev/null
expect_route b 'redirected c'
array rule name=old 'initiator=*:c' op=write lba=56 count=1 hold=before >/dev/null
nbd_python "import nbd; h = nbd.NBD(); h.connect_uri('$(uri b)'); $(writes 1 7)" &>/dev/null &
eventually array_holds old 1 || lab_failed "the array holds no write"
power_off b
black_hole c
check "the array still holds the write" array_holds old 1
check "c is fenced before a lease expires" within 60000 logged proxy-a 'fenced c,'
is "a's VM writes" "$(vm "$(writes 2 7); h.flush()")" ok
array release >/dev/null
is "and its data stays" "$(on_lun 7)" 2
check "a start needs no paths on c" ask_gone a --any --wait 60s
is "nor a second fence of c" "$(grep -c 'fenced c,' "$LAB_DIR/log/proxy-a")" 1
heal_paths c
check "c serves again" eventually proxy_is c serving
lab_end
