#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# Loaded hosts on an array with TAS = 0, where a LUN RESET silently drops the other
# hosts' commands.  One host loses its paths once; later all hosts start cold.
#
# Goal: the array honours PREEMPT AND ABORT, so no LUN RESET is sent.
# Timeline: a is redirected within 1 s, and fails back 1 s after its paths return.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$(dirname "$0")/../array/san.sh"

resets() { array log | grep -c 'task done'; }

lab_up
start_hosts
array rule op=write hold=before for=20 >/dev/null
for h in a b c; do load_start $h --depth 4 --writes 100; done
black_hole a
expect_route a "redirected *" 10000
heal_paths a
expect_route a local 30000
check "a's proxy serves again" within 15000 proxy_is a serving
is "one host's outage costs no LUN RESET" "$(resets)" 0
for h in a b c; do
    load_stop $h
    is "no error and no mismatch on $h" $? 0
done

before=$(resets)
for h in a b c; do
    kill_plugin $h
    kill_proxy $h
done
array lose keys >/dev/null
start_hosts
is "nor does a cold start" "$(resets)" "$before"
lab_end
