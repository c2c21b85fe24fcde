#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: quick; needs: namespaces
# With detour-keeper, a scripted VM never has to reconnect.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/vhost/lab.sh
. "$LAB_TOP/tests/vhost/lab.sh"

range=("vhost-offset = 1M" "vhost-size = 16M")
start_keeper a
serve "${range[@]}"

for end in kill stop; do
    start_guest '
vm = VM()
fd, log = shared(MEMORY // 4096 // 8)
vm.ask(6, struct.pack("QQ", len(log), 0), fd)
vm.tell(2, struct.pack("Q", FEATURES | LOG_ALL))
array("rule name='$end' op=write lba=2048 hold=before count=1")
vm.ram[DATA:DATA + 512] = b"\1" * 512
vm.send(2, OUT, 0, 512)
until(lambda: array("held '$end'") == "1")
assert vm.read(MIB, 512)
vm.tell(11, struct.pack("II", 0, 0))
assert vm.is_silent()
log[:] = bytes(len(log))
tell("now")
assert vm.hear()[0] == struct.pack("II", 0, 2) and vm.status(2) == OK
assert vm.index(0, USED) == 2
assert all(log[at >> 15] >> (at >> 12) % 8 & 1 for at in (HEADS, USED, RING + USED))'
    [[ $end != kill ]] || restart_keeper
    "${end}_plugin" a
    serve "${range[@]}"
    go_on "after a $end, the next plugin completes and logs the write that a migration waits for"
    check "the next VM writes" guest 'assert VM().write(0, b"\2" * 512) == OK'
    array release $end >/dev/null
    is "and the old copy does not land" "$(on_lun 256)" 2
done

lab_end
