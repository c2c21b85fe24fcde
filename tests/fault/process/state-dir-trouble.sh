#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: namespaces
# A state directory that was copied from another host, one that holds the record
# of an old flush failure, and one that can no longer be written.
#
# Goal: the original host keeps its keys, a flush failure is reported once, and
# local I/O goes on after a pause of the array.
# Timeline: the array pauses for 3 s.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$(dirname "$0")/../../array/san.sh"
LAB_HOSTS=(a b)

keys() { array keys | grep -o 'de70[0-9a-f]*' | sort; }
has_keys() { (($(keys | wc -l) == $1)); }

trap '' XFSZ # for the last part
lab_up

# ---- b is cloned from a --------------------------------------------------------

start_proxy a
start_plugin a
eventually has_keys 4 || lab_failed "a does not register on both paths"
keys >"$LAB_DIR/keys"
cp -a "$LAB_DIR/a/state/." "$LAB_DIR/b/state"
start_proxy b
start_plugin b
expect_route b local
check "b's proxy serves" eventually proxy_is b serving
is "the clone has preempted none of a's keys" \
    "$(keys | comm -23 "$LAB_DIR/keys" -)" ""

# ---- a flush failure, a second connection and a restart ------------------------

array rule 'initiator=*:a' op=flush count=1 sense=3/0c/00 >/dev/null
vm "h.flush()" "
other = nbd.NBD(); other.connect_uri(sys.argv[1]); other.shutdown(); del other
for _ in range(100): $(writes 1 1); h.flush()" "
import os, time
signal.alarm(60)
open('$LAB_DIR/flushed', 'w').close()
while not os.path.exists('$LAB_DIR/restarted'): time.sleep(0.02)
h = nbd.NBD(); h.connect_uri(sys.argv[1]); h.flush()" >"$LAB_DIR/said" &
vm=$!
within 30000 test -e "$LAB_DIR/flushed"
stop_plugin a >/dev/null
start_plugin a
touch "$LAB_DIR/restarted"
wait "$vm"
is "a flush failure does not come back after a restart" \
    "$(xargs <"$LAB_DIR/said")" "EIO ok ok"

# ---- no more writes to it ------------------------------------------------------

# A file system with open files cannot be remounted read-only.  A file size limit
# of 0 fails the same writes.
expect_route a local
check "both paths work" eventually paths_are a "good good"
prlimit --pid "${LAB_PID[plugin-a-vm]}" --fsize=0:
array rule name=pause op=read hold=before >/dev/null
nap 3000
array forget pause >/dev/null
array release >/dev/null
is "without its state directory, a goes on after a pause of the array" \
    "$(vm "h.pread(4096, 4096)" "$(writes 2 2)" | xargs)" "ok ok"
prlimit --pid "${LAB_PID[plugin-a-vm]}" --fsize=unlimited:
lab_end
