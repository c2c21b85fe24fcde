#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: kernel-hosts
# A fence waits for one slow write, on an array that runs nothing else meanwhile.
#
# Goal: one PREEMPT AND ABORT, no LUN RESET, and the newer data stays.
# Timeline: the array holds a write of a, which loses its paths.  The write and the
# abort complete 15 s later, after several of a's requests for a fence have timed out.

LAB_BACKEND=kernel
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$LAB_TOP/tests/array/san.sh"
LAB_LUN_CONFIG=

lab_up
start_hosts
array set serial on
array rule name=old 'initiator=*:a' op=write lba=56 count=1 hold=before >&2
array rule name=abort op=pr-out sa=5 count=1 abort=none hold=after >&2
nbd_python "import nbd; h = nbd.NBD(); h.connect_uri('$(uri a)'); $(writes 1 7); $(writes 2 7); h.flush()" &
writer=$!
eventually array_holds old 1 || lab_failed "the array holds no write"
black_hole a
eventually array_holds abort 1 || lab_failed "nobody fences a"
nap 15000
array release old >&2
array release abort >&2
expect_route a 'redirected*' 60000
wait "$writer"
is "the VM's writes complete" $? 0
is "the newer data stays" "$(on_lun 7)" 2
is "there was one PREEMPT" "$(array log | grep -c ' 5f0[45]')" 1
is "and no LUN RESET" "$(array log | grep -c 'task done')" 0
lab_end
