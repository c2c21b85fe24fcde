#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: namespaces
# vhost=PATH, with a scripted VM.  tests/fault/vm/libvirt-vhost.sh has a real one.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/vhost/lab.sh
. "$LAB_TOP/tests/vhost/lab.sh"

serve "vhost-offset = 1M" "vhost-size = 200M"
check "reads, writes, zeroes, discards and flushes stay within the range" guest '
vm = VM()
assert vm.size() == 200 * MIB
data = os.urandom(9 * MIB + 512)
assert vm.write(4096, data) == OK and vm.read(4096, len(data)) == data
assert vm.clear(ZEROES, 8192, 4096) == OK
assert vm.read(4096, 12288) == data[:4096] + bytes(4096) + data[8192:12288]
assert vm.clear(DISCARD, MIB, MIB) == OK and vm.do(FLUSH) == OK
assert vm.write(0, b"\7" * 512) == OK
assert vm.write(200 * MIB - 512, bytes(1024)) == IOERR
assert vm.write(2**73 - MIB, bytes(512)) == IOERR
assert vm.clear(ZEROES, 200 * MIB, 512) == IOERR
assert vm.do(99) == UNSUPP
assert vm.do(GET_ID, 0, 20) == OK and vm.ram[DATA:DATA + 3] == b"vm\0"'
is "the range begins at its offset" "$(on_lun 256) $(on_lun 0)" "7 0"
is "only the group may connect" "$(stat -c %a "$socket")" 660
pid=${LAB_PID[plugin-a-vm]}

start_guest '
idle = socket.socket(socket.AF_UNIX)
idle.connect(sys.argv[1])
vm = VM()
assert vm.do(OUT, 0, 512, MEMORY - 256) == IOERR
vm.offer(1, [(HEADS, 16, NEXT, 3)])
assert vm.read(0, 512) == b"\7" * 512
other = socket.socket(socket.AF_UNIX)
other.connect(sys.argv[1])
assert other.recv(1) == b""
tell("now")'
check "status shows a broken queue" eventually vhost_is broken_queues 1
check "and so does detourctl" grep "vm.vhost: VM process [0-9]*, queues 2, broken 1" \
    <(ctl a status --long)
go_on "bad descriptors cost a request or a queue, and a second VM is refused"

check "a migration's log has every page that was written" guest '
vm = VM()
fd, log = shared(MEMORY // 4096 // 8)
vm.ask(6, struct.pack("QQ", len(log), 0), fd)
vm.tell(2, struct.pack("Q", FEATURES | LOG_ALL))
vm.size()
assert vm.do(IN, 0, 8192, 5 * MIB + 512) == OK
assert vm.ask(11, struct.pack("II", 0, 0)) == struct.pack("II", 0, 1)
pages = [p for p in range(8 * len(log)) if log[p // 8] >> p % 8 & 1]
assert pages == [USED >> 12, (USED >> 12) + 1, HEADS >> 12, 1280, 1281, 1282], pages'

check "messages are answered while a write hangs, but a queue stops after it" guest '
vm = VM()
array("rule name=h op=write lba=2048 hold=before count=1")
vm.send(2, OUT, 0, 512)
until(lambda: array("held h") == "1")
vm.share_memory()
assert vm.size() and vm.read(MIB, 512)
vm.tell(11, struct.pack("II", 0, 0))
assert vm.is_silent()
array("release h")
assert vm.hear()[0] == struct.pack("II", 0, 2) and vm.status(2) == OK'

check "a queue stops only after the writes that were left in its ring" guest '
vm = VM()
vm.tell(18, struct.pack("II", 0, 0))
vm.size()
vm.send(2, OUT, 0, 512)
assert vm.ask(11, struct.pack("II", 0, 0)) == struct.pack("II", 0, 1)
assert vm.status(2) == OK'

check "70 MiB of waiting writes hold up no read" guest '
vm = VM()
array("rule name=full op=write lba=100000-400000 sense=2/04/14")
for n in range(1, 71):
    vm.send(n, OUT, (60 + n) * MIB, MIB)
assert vm.read(0, MIB)
assert all(vm.status(n) == 255 for n in range(1, 71))'
array forget full >/dev/null
peak=$(awk '/^VmHWM/ { print int($2 / 1024) }' "/proc/$pid/status")
[[ ${SANITIZE-} ]] ||
    check "the plugin never used more than 64 MiB ($peak)" test "$peak" -le 64

start_guest '
vm = VM()
array("rule name=thin op=write lba=2056 sense=7/27/07")
vm.ram[DATA:DATA + 512] = b"\10" * 512
vm.send(2, OUT, 4096, 512)
tell("now")
assert vm.read(0, 512) and vm.status(2) == 255
array("forget thin")
assert vm.wait(2) == OK and vm.read(4096, 512) == b"\10" * 512'
eventually vhost_is waiting_for_space 1
check_fails "status reports a write that waits for space" "LUN is full" ctl a status
go_on "it completes when the LUN has space again"
check "and waits no more" vhost_is waiting_for_space 0
is "no error is counted for it" "$(field plugin-a-vm .errors.count)" 0

check "a truncated memory file ends only the connection" guest '
vm = VM()
array("rule name=t op=read lba=30720-30720 hold=before count=1")
vm.send(0, IN, 14 * MIB, 512)
until(lambda: array("held t") == "1")
os.ftruncate(vm.fd, 0)
array("release t")
assert vm.s.recv(1) == b""
assert VM().read(0, 512)'

start_guest '
vm = VM()
tell("now")
vm.ram[DATA:DATA + 512] = b"\11" * 512
os.kill('"$pid"', 19)
until(lambda: all(") T " in open(f"/proc/'"$pid"'/task/{t}/stat").read()
                  for t in os.listdir("/proc/'"$pid"'/task")))
vm.send(0, OUT, 8 * MIB, 512)
vm.s.close()
os.kill('"$pid"', 18)
assert VM().read(8 * MIB, 512) != b"\11" * 512'
check "a reload keeps the VM connected" ctl a --client vm reload
go_on "a write that a dead VM left in its queue is not sent"

start_guest '
vm = VM()
array("rule name=s op=write lba=2048 hold=before count=1")
vm.ram[DATA:DATA + 512] = b"\1" * 512
vm.send(2, OUT, 0, 512)
until(lambda: array("held s") == "1")
assert vm.read(MIB, 512)
tell("now")
vm.connect()
assert vm.wait(2) == OK and vm.write(0, b"\2" * 512) == OK
array("release s")
assert vm.read(0, 512) == b"\2" * 512
assert vm.ask(11, struct.pack("II", 0, 0)) == struct.pack("II", 0, 4)
assert vm.index(0, USED) == 4'
check_fails "settled waits for the VM's write" "in flight" ctl a settled --wait 1s
kill_plugin a
serve "vhost-offset = 1M"
go_on "a successor resends what was in flight, once, and fences the old copy"
is "the newer write stays" "$(on_lun 256)" 2

start_guest '
vm = VM()
array("rule initiator=*:a op=flush sense=3/0c/00 count=1")
assert vm.write(0, bytes(512)) == OK
tell("now")
vm.connect()
assert vm.do(FLUSH) == IOERR and vm.do(FLUSH) == OK'
is "another client's flush fails" "$(vm 'h.flush()')" EIO
stop_plugin a
serve "vhost-offset = 1M"
go_on "the VM gets that error too, also from the next plugin"

stop_plugin a
check "the socket is removed" test ! -e "$socket"
table 1 4
serve "vhost-partition = '2' # as in detour.conf"
check "a partition is found" guest '
vm = VM()
assert vm.size() == 2 * MIB and vm.write(0, b"\5" * 512) == OK'
is "and written to" "$(on_lun 1024)" 5
table 4 20
guest 'VM().write(0, b"\6" * 512)'
is "it is looked up again for the next VM" "$(on_lun 1024) $(on_lun 5120)" "5 6"
table 20
check_fails "which is refused if the partition is gone" "in connect" guest 'VM()'
check "and the log says why" logged plugin-a-vm "refused the VM: .*no such"
stop_plugin a
serve "vhost-partuuid = ${uuid^^}" "vhost-serial = web-2"
start_guest '
vm = VM()
assert vm.read(0, 512) == b"\6" * 512
assert vm.do(GET_ID, 0, 20) == OK and vm.ram[DATA:DATA + 6] == b"web-2\0"
tell("now")
try:
    vm.connect()
    print("accepted")
except (OSError, struct.error):
    pass'
check "a PARTUUID finds it under another number" vhost_is partition 1
table 20 30
kill_plugin a
serve "vhost-partuuid = $uuid"
check "a VM that does not reconnect is reported" eventually vhost_is stalled true
check "another process uses the disk meanwhile" guest 'VM()'
go_on "a VM that reconnects is refused if its partition has moved"
stop_plugin a

check_fails "a missing partition is refused" "no such" refused "vhost-partition = 3"
check_fails "so is a range beyond the end" "beyond the end" refused "vhost-size = 1T"
check_fails "an unknown PARTUUID" "no such" refused "vhost-partuuid = ${uuid%b}"
check_fails "a PARTUUID with a number" "cannot be used" refused \
    "vhost-partuuid = $uuid" "vhost-partition = 1"
check_fails "a long serial number" "up to 20" refused "vhost-serial = $uuid"
check_fails "a misaligned one" "block size" refused "vhost-offset = 100"
check_fails "an empty value" "vm.conf:2" refused "vhost-partition ="
check_fails "a line that a crash has zeroed" "vm.conf:2: .*NUL" refused '\0\0\0\0'
WITH=parameters=/dev/zero check_fails "an endless file" "too large" refused
check_fails "a misspelt key" "unknown parameter" refused "vhost-partiton = 2"
check_fails "a partition with a size" "cannot be used" refused \
    "vhost-partition = 2" "vhost-size = 1M"
WITH=--readonly check_fails "and an option that the VM would bypass" readonly refused

LAB_LUN_CONFIG=$'probe_timeout = 3s\nio_timeout = 3s\nqueue_limit = 9s' host_config a
serve
expect_route a local
check "queue_limit ends the wait for space" guest '
array("rule op=write lba=8 sense=7/27/07")
assert VM().write(4096, bytes(512)) == IOERR'
stop_plugin a

stop_proxy a
truncate -s 16M "$LAB_DIR/file"
LAB_DEVICE[a]=$LAB_DIR/file
LAB_FENCE=drain LAB_LUN=grows LAB_LUN_CONFIG="hosts = a" host_config a
LAB_LUN=grows serve
check "the VM is told when the LUN has grown" guest '
vm = VM()
assert vm.size() == 16 * MIB
os.truncate("'"$LAB_DIR"'/file", 32 * MIB)
vm.channel.settimeout(30)
while vm.channel.recv(12) == struct.pack("III", 2, 1, 0) and vm.size() < 32 * MIB:
    pass
assert vm.write(31 * MIB, bytes(MIB)) == OK'

lab_end
