#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: namespaces
# Two arrays whose LUNs have the same identity, their maker's default, and a
# host that is on the wrong one.
#
# Goal: a host is never redirected to another LUN than its own, whatever that
# calls itself, also when its paths go as soon as it has come up, and after a
# restart without any; and a peer whose device was corrected serves at once.
# Timeline: 0 a loses its paths just after its start: b, on the other array, is
# refused, a waits; a's plugin is killed and starts without paths: the same; b
# gets the right device: <= 5 s a is redirected to b and reads its own data.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck disable=SC2034 # the lab's
LAB_HOSTS=(a b)

other_tgt() {
    TGT_IPC_SOCKET=$LAB_RUN/other.sock tgtadm -C 2 --lld iscsi "$@"
}

# other_array - a second one, with a LUN of the same identity and size.
other_array() {
    TGT_IPC_SOCKET=$LAB_RUN/other.sock lab_start other san tgtd -f -C 2 \
        --iscsi "portal=$(address san san1):3261"
    eventually other_tgt --op show --mode target &&
        other_tgt --op new --mode target --tid 1 -T "$LAB_IQN-other" &&
        truncate -s "$LAB_LUN_SIZE" "$LAB_DIR/other" &&
        other_tgt --op new --mode logicalunit --tid 1 --lun 1 \
            -b "$LAB_DIR/other" &&
        other_tgt --op bind --mode target --tid 1 -I ALL
}

# io COMMAND - qemu-io's, by a VM of host a.
io() {
    timeout 20 qemu-io -f raw -c "$1" "$(uri a)"
}

reads_back() {
    local said
    said=$(io "read -P 0x77 0 64k") && [[ $said != *failed* ]]
}

refused() {
    peer_says a b "different LUN with the same identity"
}

lab_up
check "there is another array" other_array
LAB_DEVICE[b]=iscsi://$(address san san1):3261/$LAB_IQN-other/1
host_config b
start_proxy b
check "b serves its own LUN" eventually proxy_is b serving
start_plugin a
check "a is local" eventually route_is a local
black_hole a
expect_route a queueing
is "both call it the same" "$(field plugin-a-vm .lun_status.id)" \
    "$(field proxy-b '.luns[0].lun_status.id')"
check "a says why not b" eventually refused
check "so does the log" logged plugin-a-vm "peer b has a different LUN"
check "a never went there" test "$(field plugin-a-vm '.route.redirected_s == 0')" = true

heal_paths a
check "a is local again" eventually route_is a local
check "and writes" io "write -P 0x77 0 64k"
black_hole a
expect_route a queueing
kill_plugin a
start_plugin a
check "after a restart without paths b is refused" eventually refused
is "and a waits" "$(route_of a)" queueing

stop_proxy b
unset 'LAB_DEVICE[b]'
host_config b
start_proxy b
expect_route a "redirected b"
check "a reads its own data through b" reads_back
is "b is known to have the same LUN" \
    "$(field plugin-a-vm '.peers[0].same_lun')" proven
is "nothing was written to the other array" \
    "$(tr -d '\0' <"$LAB_DIR/other" | wc -c)" 0
lab_end
