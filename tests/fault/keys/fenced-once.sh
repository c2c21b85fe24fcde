#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: kernel-hosts
# A host with a kernel is fenced while its own VM writes.  The array has TAS = 0, so
# the aborted writes hang until Linux times them out, and the host must fail over.
#
# Goal: it goes to the host that has fenced it.  Any other would find no key and
# reset the LUN, which silently aborts the commands of every host.
# Timeline: c is redirected through a.  Writes hang on a's paths, and its proxy
# stops.  c's plugin restarts at home and fences a.

LAB_BACKEND=kernel
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$(dirname "$0")/../../array/san.sh"
lab_up
start_hosts
check "the LUN is reserved" within 30000 none_pending
nap 2000 # until every process has seen the others' keys
check "c is redirected" ctl c redirect disk a
expect_route c "redirected a"
load_start a --rate 25
load_mark a fence
array rule name=hang op=write 'initiator=*:a' hold=before >/dev/null
check "a write of a hangs" eventually eval '! array_holds hang 0'

lab_signal proxy-a STOP
kill_plugin c
start_plugin c
expect_route c local
check "c has fenced a" logged plugin-c-vm 'host 1 is fenced'
expect_route a "redirected c"
expect_io a
load_stop a
is "the VM of a sees no error" $? 0
is "the LUN is not reset" "$(array log | grep -c 'task done')" 0

lab_signal proxy-a CONT
array forget hang
in_host san ss -K dst "$(address a san1)" or dst "$(address a san2)" >/dev/null 2>&1
expect_route a local 60000
lab_end
