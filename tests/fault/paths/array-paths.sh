#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: namespaces
# What arrays answer when a path, a controller or a block is not what it was.
#
# Goal: the VM gets its data, or the LUN's own error, and soon; a host that can
# reach the LUN over its own paths takes no detour.
# Timeline: each request is answered <= 15 s after the array can.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$(dirname "$0")/../../array/san.sh"
LAB_HOSTS=(a b)

# anew DEVICE - a's plugin starts again, and reaches the LUN so.
anew() {
    stop_plugin a
    # shellcheck disable=SC2034 # tests/lib/hosts.sh reads it
    LAB_DEVICE[a]=$1
    host_config a
    start_plugin a
}

lab_up
start_hosts

array rule op=read lba=800 sense=3/11/00 >/dev/null
is "a bad block: the VM is told, and the next one is fine" \
    "$(vm "h.pread(4096, 409600)" "h.pread(4096, 413696)" | xargs)" "EIO ok"
expect_route a local
before=$(field plugin-a-vm .route.generation)

array rule name=owner op=write port=1 sense=5/94/01 >/dev/null
is "one controller does not own the LUN: all writes are done" \
    "$(vm "$(writes 1 0)" "$(writes 2 0)" "$(writes 3 0)" "$(writes 4 0)" | xargs)" \
    "ok ok ok ok"
array forget owner

array rule name=moving op=write sense=6/04/0a >/dev/null
vm "$(writes 5 1)" >"$LAB_DIR/moved" &
writer=$!
nap 1000
array forget moving
wait "$writer"
is "the LUN moves to the other controller for 1 s: the write is done" \
    "$(cat "$LAB_DIR/moved") $(on_lun 1)" "ok 5"

is "neither cost a detour" \
    "$(route_of a) $(field plugin-a-vm .route.generation)" "local $before"

# ---- how arrays show their ports ----------------------------------------------

array rule name=virtual op=login port=1 response=0101 \
    "address=$(address san san2):3260" >/dev/null
anew "iscsi://$(address san san1):3260/$LAB_IQN/1"
expect_route a local
is "a virtual portal sends the login on: a write is done" \
    "$(vm "$(writes 6 2)")" ok
array forget virtual

other=iscsi://$(address san san2):3261/$LAB_IQN:b/1
anew "iscsi://$(address san san1):3260/$LAB_IQN/1, $other"
check "each controller is a target of its own: both are paths" \
    eventually paths_are a "good good"
array rule port=1 sense=2/04/0c >/dev/null
is "without the first one a write is done" "$(vm "$(writes 7 3)")" ok
is "over the second one" "$(route_of a) $(on_lun 3)" "local 7"
lab_end
