#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: namespaces
# detour-keeper in the rarer states of a VM, a plugin and the keeper itself.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/vhost/lab.sh
. "$LAB_TOP/tests/vhost/lab.sh"

range=("vhost-offset = 1M" "vhost-size = 16M")
start_keeper a
serve "${range[@]}"

start_guest '
vm = VM()
assert vm.read(0, 512) and vm.ask(11, bytes(8)) == struct.pack("II", 0, 1)
vm.send(2, OUT, 0, 512)
tell("now")
vm.send(1, IN, 0, 512)
assert vm.wait(1) == OK and vm.ask(11, bytes(8)) == struct.pack("II", 0, 1)
assert vm.status(2) == 255'
restart_keeper
kill_plugin a
serve "${range[@]}"
go_on "which keeps the connection too; a stopped queue stays stopped"

# The size of each reply tells which message it answers.
start_guest '
vm = VM()
tell("now")
while not os.path.exists(sys.argv[1] + "-enough"):
    for n in range(100):
        vm.tell(24, struct.pack("III", 0, n, 0) + bytes(n))
    assert [len(vm.hear()[0]) - 12 for _ in range(100)] == list(range(100))
assert vm.is_silent() and vm.read(0, 512)'
rm "$LAB_RUN/a/now"
for _ in {1..40}; do
    kill_plugin a
    serve "${range[@]}"
    eventually vhost_is queues 2 || break
done
touch "$socket-enough" "$LAB_RUN/a/now"
go_on "each message is answered exactly once across 40 kills"

start_guest '
vm = VM()
tell("now")
assert vm.size() == 16 * MIB and vm.write(0, b"\3" * 512) == OK'
stop_plugin a
serve "${range[0]}"
eventually vhost_is queues 2
check "a file that has lost its size does not widen the VM's disk" vhost_is size $((16 << 20))
stop_plugin a
serve "vhost-offset = 32M"
check "a range that moves under the VM is reported" \
    eventually vhost_is range_error "the range has changed since the VM started"
go_on "the VM goes on"
guest 'VM().write(0, b"\4" * 512)'
is "with its old blocks, and the next VM gets the new ones" "$(on_lun 256) $(on_lun 8192)" "3 4"

start_guest '
vm = VM()
tell("now")
vm.send(0, OUT, 0, 512)'
kill_plugin a
go_on "a VM dies with a write in its queue while no plugin runs"
holds_nothing() { [[ ! $(find "/proc/${LAB_PID[$1]}/fd" -lname '/memfd:guest*') ]]; }
check "the keeper frees its memory" eventually holds_nothing keeper-a-vm
serve "vhost-offset = 32M"
check "and the write is not sent" guest 'assert VM().read(0, 512) == b"\4" * 512'

# A new QEMU has no record of the requests in flight, and begins at the used index.
move='
def move():
    vm.s.close()
    vm.record = (b"", [])
    vm.connect()
vm = VM()'
check "a VM that moves without its plugin keeps a request that nobody has taken" guest "$move"'
assert vm.read(0, 512) and vm.ask(11, bytes(8))
vm.send(2, OUT, 0, 512)
move()
assert vm.wait(2) == OK'
check "but if one was in flight, its queue stops instead of repeating another" guest "$move"'
array("rule name=moved op=write lba=65536 hold=before count=1")
vm.send(0, OUT, 0, 512)
until(lambda: array("held moved") == "1")
vm.send(2, IN, MIB, 512)
assert vm.wait(2) == OK
move()
assert vm.is_silent() and vm.index(0, USED) == 1
array("release moved")'

check "a message may come in pieces" guest '
vm = VM()
vm.s.send(struct.pack("III", 11, 1, 8))
assert vm.is_silent()
vm.s.send(bytes(8))
assert vm.hear()[0] == bytes(8) and vm.size()'

stop_plugin a
table 40 44
serve "vhost-partition = 2"
start_guest '
vm = VM()
tell("now")
assert vm.write(0, b"\5" * 512) == OK'
table 44 40
check "a partition that is renumbered under the VM is noticed" eventually vhost_is partition 0
check_fails "and status warns against a migration" "Do not migrate" ctl a status
kill_plugin a
serve "vhost-partition = 2"
eventually vhost_is queues 2
check "the next plugin keeps the old blocks" vhost_is offset $((44 << 20))
table 40 44
check "the warning ends when the change is undone" eventually vhost_is range_error null
go_on "the VM goes on"
is "in its own partition" "$(on_lun 11264) $(on_lun 10240)" "5 0"

start_guest '
vm = VM()
vm.tell(99, bytes(8))
assert select.select([vm.s], [], [], 30)[0]
tell("now")
try:
    vm.connect()
    print("accepted")
except (OSError, struct.error):
    pass'
check "a VM that the plugin has disconnected is reported" eventually vhost_is stalled true
table 44 40
go_on "and cannot reconnect to other blocks"

start_guest 'vm = VM(); tell("now")'
kill_plugin a
stop_proxy b
black_hole a
serve "vhost-partition = 2"
check "a plugin starts without a route" eventually vhost_is keeper true
restart_keeper
go_on "its VM is powered off"
check "and its memory is freed" eventually holds_nothing plugin-a-vm
heal_paths a
start_proxy b
expect_route a local

start_guest '
vm = VM()
tell("now")
assert vm.s.recv(1) == b""
vm.connect()
assert vm.read(0, 512)'
stop_plugin a
touch "$LAB_RUN/a/hidden" && mv "$LAB_RUN/a/hidden" "$socket-keeper"
serve "vhost-partition = 2"
go_on "the keeper lets the VM reconnect to a plugin that does not use it"

lab_end
