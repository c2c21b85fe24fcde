#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: namespaces
# The array reports by a deferred error that it has lost an acknowledged write.
#
# Goal: the VM's next flush fails, once, whatever happens in between: a reload,
# a restart, a crash, a failover, or a failback from the proxy that got the report.
# Timeline: none.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$(dirname "$0")/../../array/san.sh"
LAB_HOSTS=(a b)
LAB_LUN_CONFIG='failback_after = 2s'

# lose HOST WHAT COMMAND... - a's VM writes, HOST gets the report, COMMAND runs,
# and the VM flushes twice.
lose() {
    local host=$1 what=$2 pid
    shift 2
    rm -f "$LAB_DIR/lost" "$LAB_DIR/go"
    vm "$(writes 7 7)
array('rule initiator=*:$host op=read lba=80 count=1 do=no sense=3/0c/00 format=71')
h.pread(4096, 80 * 512)
open('$LAB_DIR/lost', 'w').close()
import os, time
signal.alarm(60)
while not os.path.exists('$LAB_DIR/go'): time.sleep(0.02)
try: h.pread(512, 0)
except nbd.Error: h = nbd.NBD(); h.connect_uri(sys.argv[1])" \
        "h.flush()" "h.flush()" >"$LAB_DIR/said" &
    pid=$!
    eventually test -e "$LAB_DIR/lost"
    "$@" >/dev/null || fail "$what does not come about"
    touch "$LAB_DIR/go"
    wait "$pid"
    is "after $what the next flush fails, and only that one" \
        "$(xargs <"$LAB_DIR/said")" "ok EIO ok"
}

reload() {
    echo "switch_limit = 9" >>"$LAB_DIR/a/detour.conf"
    post plugin-a-vm /reload >/dev/null
}
restart() { stop_plugin a && start_plugin a; }
crash() { kill_plugin a; start_plugin a; }
fail_over() {
    eventually peers_serve a && black_hole a && eventually route_is a "redirected b"
}
fail_back() { heal_paths a && within 30000 route_is a local; }

lab_up
start_hosts
lose a "a reload" reload
lose a "a restart" restart
lose a "a crash" crash
lose a "a failover" fail_over
lose b "a failback" fail_back

lab_end
