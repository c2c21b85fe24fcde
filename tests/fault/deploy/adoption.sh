#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: root namespaces
# A running cluster adopts detour as docs/libvirt.md says, and gives it up again.
#
# Goal: no VM sees an error at any step.  The commands, their output and the
# inventory are read from that page; only the LUN's device is the lab's.
# Timeline: a verifying VM on each host writes to the LUN directly.  Install; move
# each VM; reserve; h2 loses its paths and gets them back; go all the way back.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
# shellcheck source=tests/lib/adoption.sh
. "$LAB_LIB/adoption.sh"
[[ -e $BUILD/tests/lab/small-vm ]] || skip_all "the small VM is not built"
adoption_enter "$@"

# move VM TO [--back] - the page's command, for that VM and those hosts.
move() {
    follow "Move the VMs${3:+ back}" "s/web1/$1/; s/^h.#/${GUEST_ON[$1]}#/; s/ h[12]/ $2/"
    GUEST_ON[$1]=$2
}

# bypassing - the VMs that detourctl check reports on any host.
bypassing() {
    local h
    for h in "${CLUSTER[@]}"; do
        machine "$h" detourctl --json check | jq -r '.findings[].text'
    done | grep -o 'VM web.' | sort | xargs
}

adoption_up
for n in 1 2 3; do
    guest_start "web$n" "h$n" "$n" >>"$LAB_DIR/log/typed" || lab_failed "web$n does not start"
done
expect_guests "before detour"

blocks "Describe the cluster" yaml | inventory
follow Install
expect_guests "detour is installed"
is "check reports every VM" "$(bypassing)" "VM web1 VM web2 VM web3"

move web1 h2
follow_count=$typed
move web2 h3
move web3 h1
expect_guests "moved"
is "a VM's running and stored definitions use detour" "$(guest_protocols web1)" "nbd nbd"
is "check reports none" "$(bypassing)" ""

before=$typed
follow "Reserve the LUN"
at_most "commands from the packages to a protected VM" $((follow_count + typed - before)) 5 commands
expect_guests "reserved"
check_fails "a VM is not moved back to a reserved LUN" "is reserved" \
    on h2 "detour-move-vm --back web1 h1"

black_hole h2
expect_route h2 "redirected *" 30000
expect_guests "all paths of h2 are down"
heal_paths h2
expect_route h2 local 120000
expect_guests "h2 has failed back"

follow "Go back"
expect_guests "unreserved"
for h in "${CLUSTER[@]}"; do
    expect_route "$h" local 60000
done
for n in 1 2 3; do
    move "web$n" "h$n" --back
done
follow Uninstall
expect_guests "detour is gone"
is "the definitions are direct again" "$(guest_protocols web1)" "iscsi iscsi"
is "nothing of detour is left" "$(fingerprint | grep detour)" ""

# The guests do notice wrong data.  Their own next write may undo the damage.
spoilt() {
    dd if=/dev/urandom of="$LAB_DIR/lun1" bs=1M seek=1 count=1 conv=notrunc oflag=direct
    guest_console web1 | grep '^wrong'
}
check "a VM whose disk is overwritten reports it" within 30000 spoilt
machines_off
lab_end
