#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: namespaces
# Loaded hosts on an array with TAS = 0, where a LUN RESET silently drops the other
# hosts' commands.  One host loses its paths once; later all hosts start cold.
#
# Goal: the array honours PREEMPT AND ABORT, so no failover sends a LUN RESET.  Lost
# keys cost one, which one host sends a few seconds after the start.
# Timeline: a is redirected within 1 s, and fails back 1 s after its paths return.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$(dirname "$0")/../array/san.sh"

resets() { array log | grep -c 'task done'; }
# Epochs begin below 400000h, and a receipt has the top bit set.
has_receipt() { array keys | grep -qiE '^de70.{6}[89ab]'; }

lab_up
start_hosts
array rule op=write hold=before for=20 >/dev/null
for h in a b c; do load_start $h --depth 4 --writes 100; done
black_hole a
expect_route a "redirected *"
heal_path a 1 # so it cannot end its old session on the other port
expect_route a local 30000
heal_path a 2
check "a's proxy serves again" eventually proxy_is a serving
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
check "after a cold start without keys, a host resets the LUN" within 30000 has_receipt
nap 1500 # all processes read the keys once a second
array forget all >/dev/null
array rule op=reset response=05 optional=yes >/dev/null
array rule name=stuck op=write initiator="*:a" hold=before count=1 >/dev/null
vm "$(writes 1 7)" >"$LAB_DIR/said" &
writer=$!
eventually array_holds stuck 1 || lab_failed "no write is held"
black_hole a
wait "$writer"
is "so a later failover needs no reset" "$(<"$LAB_DIR/said")" ok
is "and one has served all hosts" "$(resets)" $((before + 1))
lab_end
