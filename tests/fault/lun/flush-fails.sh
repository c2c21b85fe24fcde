#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: namespaces fuse
# The LUN fails one flush, and calls the next one a success.
#
# Goal: the VM that asked is told, and every other client at its next flush, on
# own paths and through a peer; also when it was the flush of a request with FUA.
# Timeline: none; nothing here waits for a timer.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/lib/hang.sh
. "$(dirname "$0")/../../lib/hang.sh"

# shellcheck disable=SC2034 # the lab reads them
LAB_HOSTS=(a b c) LAB_FENCE=drain

# say STATEMENT... - what two clients of a's plugin, x and y, are told of each.
say() {
    PLUGIN=${LAB_PID[plugin-a-vm]} nbd_python '
import errno, os, sys, time, nbd
def client():
    h = nbd.NBD()
    h.connect_uri(sys.argv[1])
    return h
def threads():
    return set(os.listdir("/proc/%s/task" % os.environ["PLUGIN"]))
# nbdkit closes the socket before it tells the plugin: wait for the end of the
# thread of that connection, and of its workers.
def y_leaves():
    before = threads()
    y.shutdown()
    until = time.monotonic() + 9
    while len(before - threads()) < 1 + 16 and time.monotonic() < until:
        time.sleep(0.01)
x, y, fua = client(), client(), nbd.CMD_FLAG_FUA
y.pwrite(b"y" * 4096, 4096)
said = []
for statement in sys.argv[2:]:
    try:
        exec(statement)
        said.append("ok")
    except nbd.Error as e:
        said.append(errno.errorcode[e.errnum])
print(*said)' "$(uri a)" "$@"
}

on_this_route() {
    local route
    route=$(route_of a)
    hang spoil >/dev/null
    is "$route: both clients are told of a failed flush, once" \
        "$(say "x.flush()" "y.flush()" "x.flush()" "y.flush()")" \
        "EIO EIO ok ok"
    is "the route stays" "$(route_of a)" "$route"
    hang spoil >/dev/null
    is "$route: and of one that FUA took" \
        "$(say "x.zero(4096, 0, fua)" "x.zero(4096, 0, fua)" "y.flush()" \
            "x.flush()" "y.flush()")" "EIO ok EIO EIO ok"
}

# is_told_at_home [restarted] - c's VM is told at the peer that carried both; a's
# goes home before it asks, and perhaps its plugin is replaced there.
is_told_at_home() {
    local at=$LAB_DIR/home client
    check "c is told to redirect" ctl c redirect disk b
    expect_route c "redirected b"
    say "x.pwrite(b'x' * 4096, 0)" "import os, time" "open('$at', 'w').close()" \
        "while os.path.exists('$at'): time.sleep(0.02)" \
        "${1:+x = client()}" "x.flush()" "x.flush()" >"$at.said" &
    client=$!
    eventually test -e "$at" || fail "the client connects"
    hang spoil >/dev/null
    check_fails "c's VM is told" "Input/output error" \
        nbd_python 'import sys, nbd
h = nbd.NBD()
h.connect_uri(sys.argv[1])
h.flush()' "$(uri c)"
    check "a is told to return" ctl a return disk
    expect_route a local
    if [[ ${1-} ]]; then
        stop_plugin a
        start_plugin a
    fi
    rm "$at"
    wait "$client"
    is "and a's VM, though its flush goes over a's own paths${1:+, $1}" \
        "$(<"$at.said")" "ok ok ok ok ok EIO ok"
}

# A write that failed has made the route leave; wait until it is back, and has
# flushed where it was.
at_home() {
    expect_route a local
    say "x.flush()" >/dev/null
}

# What y is told, who has written and was away when x asked.
is_connected_anew() {
    at_home
    hang spoil >/dev/null
    is "who is connected anew is told as well, once" \
        "$(say "x.flush()" "x.flush()" "y_leaves()" "y = client()" \
            "y.flush()" "y.flush()" "client().flush()")" \
        "EIO ok ok ok EIO ok ok"
}

survives_a_restart() {
    local at=$LAB_DIR/restart client
    at_home
    hang spoil >/dev/null
    say "x.flush()" "import os, time" "open('$at', 'w').close()" \
        "while os.path.exists('$at'): time.sleep(0.02)" \
        "x, y = client(), client()" "y.flush()" "y.flush()" "x.flush()" \
        "x.flush()" >"$at.said" &
    client=$!
    eventually test -e "$at" || fail "the clients connect"
    stop_plugin a
    start_plugin a
    rm "$at"
    wait "$client"
    is "also by the plugin's successor" "$(<"$at.said")" \
        "EIO ok ok ok ok EIO ok EIO ok"
    check "which forgets it then" test ! -e "$LAB_RUN/a/plugin-$LAB_LUN-vm.flushes"
}

hang_start
lab_up
start_hosts
on_this_route
is_connected_anew
survives_a_restart
check "a is told to redirect" ctl a redirect disk b
expect_route a "redirected b"
on_this_route
is_told_at_home
check "a is told to redirect again" ctl a redirect disk b
expect_route a "redirected b"
is "the peer does not report that failure a second time" "$(say "x.flush()")" ok
is_told_at_home restarted
lab_end
