#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: namespaces
# Of five hosts one is shut down, and one dies with a write in the array.
#
# Goal: a VM starts without a power switch, and its data stays.  A
# silent host that lives is not fenced again for twenty VMs of the dead.  While the
# array refuses the fence, no VM starts.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$(dirname "$0")/../../array/san.sh"

LAB_HOSTS=(a b c h4 h5)
LAB_LUN_CONFIG="standby_peers = 4
probe_timeout = 10s
io_timeout = 25s"

keys_of() { array keys | grep -Ec "^de70.{3}00$(host_number "$1")"; }
has_keys() { (($(keys_of "$1") == $2)); }
preempts_of() { array preempts | grep -Ec " de70.{3}00$(host_number "$1")"; }
resets() { array log | grep -c 'task done'; }

start_waits() { [[ $(ask_gone a --any) == *"peer c, "*"since its last fence"*"not clear"* ]]; }

five_starts() {
    local host pid pids=()
    for host in a b a b a; do
        ask_gone $host h4 h5 --wait 60s &
        pids+=($!)
    done
    for pid in "${pids[@]}"; do wait "$pid" || return; done
}

lab_up
start_hosts
check "all hosts answer: a VM starts" ask_gone a --any --wait 60s
is "and nobody is fenced" "$(array preempts)" ''

stop plugin-h4-vm
stop proxy-h4
power_off h4
array rule name=old 'initiator=*:h5' op=write lba=56 count=1 hold=before >/dev/null
nbd_python "import nbd; h = nbd.NBD(); h.connect_uri('$(uri h5)'); $(writes 1 7)" &>/dev/null &
eventually array_holds old 1 || lab_failed "the array holds no write"
power_off h5
post proxy-a /drain >/dev/null # so that a peer has to fence
check "the array still holds the dead host's write" array_holds old 1
check "one host is off and one dead: a VM starts" ask_gone a --any --wait 60s
is "it writes" "$(vm "$(writes 2 7); h.flush()")" ok
array release >/dev/null
is "and its data stays" "$(on_lun 7)" 2
is "each of the two has cost one reset" "$(resets)" 2

keys=$(keys_of c)
cut_network c 1
cut_network c 2
check "c is silent too: a VM starts" ask_gone a --any --wait 60s
check "c registers again" eventually has_keys c "$keys"
check "c may have written since, so the next start waits" start_waits
check "until they are named as powered off" ask_gone a h4 h5 --wait 60s
eventually has_keys c "$keys"
fences=$(grep -c 'fenced c,' "$LAB_DIR/log/proxy-b")
for starts in 5 10 15 20; do
    check "$starts VMs have started" five_starts
    check "c has registered again" eventually has_keys c "$keys"
    : "${first:=$(preempts_of c) $(resets)}"
done
check "c was fenced" test "$(preempts_of c)" -ge "$keys"
is "for the first start and the named hosts only" \
    "$fences $(grep -c 'fenced c,' "$LAB_DIR/log/proxy-b")" '2 2'
is "the hosts that answer were not" "$(preempts_of a) $(preempts_of b)" '0 0'
is "the later starts cost no preempt or reset" "$(preempts_of c) $(resets)" "$first"

power_off c
array rule name=refuse op=5f sense=5/24/00 >/dev/null
check_fails "the array refuses the fence: a host that is off may have carried writes" \
    'peer c, .*not clear: .*b cannot fence.*has carried.*--force' \
    ask_gone a c h4 h5 --wait 10s
check_fails "one that is only silent is not clear either" 'peer c, .*not clear: .*b cannot fence' \
    ask_gone a h4 h5
array forget refuse >/dev/null
lab_end
