#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: namespaces
# Loaded hosts on an array with TAS = 0, where a LUN RESET silently drops the other
# hosts' commands.  One host loses its paths once; later all hosts start cold.
#
# Goal: each failover over iscsi:// sends one LUN RESET, and no reset causes another.  Lost
# keys cost none.
# Timeline: a is redirected within 1 s, and fails back 1 s after its paths return.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$(dirname "$0")/../../array/san.sh"

resets() { array log | grep -c 'task done'; }

# fail_over HOST - with a write in the array.
fail_over() {
    array rule "name=stuck$1" op=write "initiator=*:$1" hold=before count=1 >/dev/null
    load_start "$1" --depth 1 --writes 100
    eventually array_holds "stuck$1" 1 || lab_failed "no write is held"
    black_hole "$1"
    expect_route "$1" "redirected *" 30000
    load_stop "$1"
    is "no error and no mismatch on $1" $? 0
}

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
is "one host's outage costs one LUN RESET" "$(resets)" 1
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
nap 5000
is "lost keys alone cost no LUN RESET" "$(resets)" "$before"
array forget all >/dev/null
fail_over a
is "the next failover sends one" "$(resets)" $((before + 1))
heal_paths a
expect_route a local 30000
is "its failback sends none" "$(resets)" $((before + 1))
lab_end
