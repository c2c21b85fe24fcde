#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: namespaces
# detourctl drain --wait, as a shutdown runs it, gets late answers or none.
#
# Goal: neither a late proxy nor the number of silent hosts ends the wait early.  A proxy
# that never answers does end it.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
# shellcheck source=tests/lib/faults.sh
. "$LAB_LIB/faults.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$LAB_TOP/tests/array/san.sh"
lab_up
start_hosts
drain=("$BUILD/detourctl" --config "$LAB_DIR/b/detour.conf" drain --wait)
is_unready() { ! peer_serves "$@"; }
extended() { (($(grep -c EXTEND_TIMEOUT_USEC "$LAB_DIR/log/systemd") >= $1)); }

for h in a c; do black_hole $h; done
for h in a c; do
    expect_route $h "redirected b"
    eventually is_unready b $h || lab_failed "$h still offers a route"
    filter $h in net1 tcp dport 10811 drop
done

lab_start systemd b python3 -uc 'import socket
s = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
s.bind("\0notify")
print("bound")
while True:
    print(s.recv(99).decode())'
eventually logged systemd bound
check_fails "one attempt asks two silent hosts" 'would stall' \
    in_host b env NOTIFY_SOCKET=@notify "${drain[@]}" 1s
check "systemd's timeout is extended at its start and for each host" eventually extended 3
lab_kill systemd KILL
for h in a c; do filter_off $h; done

# Without its control socket the proxy cannot answer, but keeps its sessions.
control=$LAB_RUN/b/proxy.sock
mv "$control" "$LAB_RUN/away"
python3 -c 'import socket, sys; socket.socket(socket.AF_UNIX).bind(sys.argv[1])' "$control"
check_fails "a proxy that never answers ends the wait" 'proxy: not drained' \
    in_host b timeout --signal=KILL 60 "${drain[@]}" 5m
lab_start drain b "${drain[@]}" 5m
nap 3000
mv "$LAB_RUN/away" "$control"
check "one that answers late does not" eventually logged drain 'waiting up to 300 s: .* would stall'
lab_kill drain TERM
lab_end
