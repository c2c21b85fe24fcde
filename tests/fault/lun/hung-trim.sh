#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: kernel-hosts
# Host b carries a trim for host a, and the array does not complete it.  Linux holds
# the multipath device's lock meanwhile.
#
# Goal: the small trims and zeroes of b's VM go on.  A trim that avoided the lock
# does not overtake a newer write after its plugin was killed.

# shellcheck disable=SC2034 # the lab reads them
LAB_BACKEND=kernel KERNEL_UBLK=1
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$(dirname "$0")/../../array/san.sh"
LAB_HOSTS=(a b)

holds() {
    (($(array held "$1") == 1))
}

# hang_trim HOST BLOCK - the rule is named after the host.
hang_trim() {
    array rule "name=$1" op=unmap "lba=$(($2 * 8))" hold=before count=1 >/dev/null
    VM_HOST=$1 vm "signal.alarm(120); h.trim(4096, $2 * 4096)" >"$LAB_DIR/said-$1" &
    check "a trim of $1 hangs in the array" eventually holds "$1"
}

lab_up
array set tas on >/dev/null # or Linux would wait 30 s for the fenced trim
start_hosts
ctl a redirect disk >/dev/null
expect_route a "redirected b"
VM_HOST=b vm "$(writes 1 1); $(writes 1 2); $(writes 1 256)" >/dev/null
hang_trim a 1024

is "b's VM trims and zeroes" "$(VM_HOST=b vm 'h.trim(4096, 4096); h.zero(1 << 20, 1 << 20)')" ok
is "exactly these blocks are cleared" "$(on_lun 1) $(on_lun 2) $(on_lun 256)" "0 1 0"
is "adjacent trims do not add up to a large one" "$(VM_HOST=b vm '
sent = [h.aio_trim(1 << 20, i << 20) for i in range(16, 24)]
while h.aio_in_flight(): h.poll(-1)
for cookie in sent: h.aio_command_completed(cookie)')" ok
check "while the trim of a still hangs" holds a

hang_trim b 3
array release a >/dev/null
check "the trim of a completes" eventually grep -qx ok "$LAB_DIR/said-a"
kill_plugin b
start_plugin b
VM_HOST=b vm "signal.alarm(120); $(writes 7 3)" >"$LAB_DIR/said" &
writer=$!
check "the next plugin waits for the killed plugin's trim" \
    eventually grep -q "is in flight: waiting" "$LAB_DIR/log/plugin-b-vm"
within 3000 test -s "$LAB_DIR/said" # time in which the write could overtake it
array release b >/dev/null
wait "$writer"
is "the newer write stays" "$(<"$LAB_DIR/said") $(on_lun 3)" "ok 7"
lab_end
