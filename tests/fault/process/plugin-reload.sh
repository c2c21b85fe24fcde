#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: namespaces idle
# A plugin takes a changed detour.conf over, under VMs that stay connected.
#
# Goal: no error, nothing unanswered, a pause as of a switch, and the new values
# hold; what cannot be applied is refused with what to do, and changes nothing.
# Timeline: a change at home; changes that are refused; another one.  With
# FAULT_ALL=1 (make fault) between them the paths are lost: a change on the detour
# waits.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
lab_up
start_hosts
peers_stand_by a b c
load_start a
blockcheck_start a
conf=$LAB_DIR/a/detour.conf
pid=$(field plugin-a-vm .pid)

# changed SED-COMMAND... - and reloaded.
changed() {
    cp "$conf" "$LAB_DIR/before"
    sed -i "$@" "$conf"
    ctl a reload disk
}
digest() { field plugin-a-vm .configuration.digest; }
# refused NAME REGEX SED-COMMAND
refused() {
    local before
    before=$(digest)
    check_fails "refused: $1" "$2" changed "$3"
    cp "$LAB_DIR/before" "$conf"
    is "and nothing changes" "$(digest)" "$before"
}

first=$(digest)
load_mark a home
check "other times and another host are taken over" changed \
    -e "/^\[lun disk\]/a io_timeout = 4s" \
    -e "\$a [host d]\nnumber = 44\naddress = 10.99.1.44"
check "they are in force" test "$(digest)" != "$first"
is "in the same process" "$(field plugin-a-vm .pid)" "$pid"
expect_route a local
expect_io a
expect_stall a home 1000
load_mark a unchanged
check "what has not changed is as good" ctl a reload
expect_stall a unchanged 200

if [[ ${FAULT_ALL-} ]]; then
    peers_stand_by a b
    cut_path a 1
    cut_path a 2
    expect_route a "redirected *"
    expect_io a # or the failover's own pause counts in the next window
    load_mark a away
    refused "a change on the detour" "reload again when" "s/^io_timeout = 4s/io_timeout = 5s/"
    expect_io a
    expect_stall a away 500
    heal_paths a
    expect_route a local 30000
fi

refused "readonly" "restart this plugin" "/^\[lun disk\]/a readonly = yes"
refused "another way of fencing" "detourctl release" "s/^fence = pr/fence = drain/"
refused "mistakes" "it has errors|no such key" "s/^fence/fenze/"
check "another change at home" changed "s/^io_timeout = 4s/io_timeout = 5s/"
expect_io a
blockcheck_ok a
expect_no_error a
lab_end
