#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: namespaces
# A host loses its paths while the LUN is write-protected.  Then the array lifts
# the protection.
#
# Goal: the host can write through its peer, also on a connection that was open
# all the time.  Nobody is fenced for that.  A new protection does not keep the
# host from opening another session.
# Timeline: the peer notices within 2 s, and the host one query later.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$(dirname "$0")/../../array/san.sh"
LAB_HOSTS=(a b)

protect() {
    array set readonly "$1" >/dev/null
    array attention 2a/01 >/dev/null
}

is_read_only() { [[ $(vm "assert h.is_read_only()") == ok ]]; }
can_write() { [[ $(vm "$(writes "$1" 1)") == ok ]]; }

lab_up
start_hosts
# This VM connects while the LUN is writable, and writes when the file exists.
vm "open('$LAB_DIR/connected', 'w').close()" "import os, time" \
    "while not os.path.exists('$LAB_DIR/lifted'): signal.alarm(5); time.sleep(0.1)" \
    "$(writes 2 2)" >"$LAB_DIR/vm.out" &
old_vm=$!
check "a VM is connected" within 30000 test -e "$LAB_DIR/connected"

protect on
check "a notices the protection" eventually is_read_only
black_hole a
expect_route a "redirected b"
check "the LUN is read-only through b" is_read_only

protect off
check "a new connection can write once it is lifted" eventually can_write 1
touch "$LAB_DIR/lifted"
wait $old_vm
is "so can the old one" "$(tail -1 "$LAB_DIR/vm.out") $(on_lun 2)" "ok 2"
expect_route a "redirected b"
is "b has fenced nobody" "$(field proxy-b '.luns[0].fences')" 0

protect on
check "a learns of a new protection from b" eventually is_read_only
lab_kill proxy-b KILL
start_proxy b
is "a new session can read" "$(vm "h.pread(4096, 0)")" ok
protect off
check "and writes once it is lifted again" eventually can_write 4

heal_paths a
expect_route a local 30000
check "the LUN stays writable after the failback" can_write 3

await_file() { echo "while not os.path.exists('$LAB_DIR/$1'): signal.alarm(15); time.sleep(0.1)"; }
vm "import os, time" "os.mkdir('$LAB_DIR/running')" "$(await_file restarted)" \
    "h = nbd.NBD(); h.connect_uri(sys.argv[1])" "$(writes 5 5)" "os.mkdir('$LAB_DIR/back')" \
    "$(await_file lifted-again)" "$(writes 5 5)" >"$LAB_DIR/vm.out" &
old_vm=$!
check "another VM is connected" eventually test -e "$LAB_DIR/running"
protect on
lab_kill plugin-a-vm KILL
start_plugin a
check "a restarted plugin is read-only for new VMs" eventually is_read_only
touch "$LAB_DIR/restarted"
check "that VM reconnects" eventually test -e "$LAB_DIR/back"
protect off
check "the protection is lifted" eventually can_write 6
touch "$LAB_DIR/lifted-again"
wait $old_vm
is "its write fails only while the LUN is protected" \
    "$(sed -n '5p;8p' "$LAB_DIR/vm.out" | xargs) $(on_lun 5)" "EPERM ok 5"
lab_end
