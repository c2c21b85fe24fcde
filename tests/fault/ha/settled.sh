#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: namespaces
# A VM is killed while its host lives, and is to start on another one.
#
# Goal: detourctl settled says no as long as a write of the killed VM may still
# take effect, and yes once none can; after that no older write comes out.  That
# the no was right is shown: a write of the VM's new host, made against it, is
# undone.
# Timeline: a write of a's VM hangs in the target; a loses paths and networks; the
# VM is killed: no; c writes the block; the old write goes on, and lands on top:
# still no; a is whole again: yes <= 20 s.  Then a write hangs, and a loses
# nothing: yes once it has fenced that; what c writes after it stays.

# shellcheck source=tests/lib/ghost.sh
. "$(dirname "$0")/../../lib/ghost.sh"
lab_enter "$@"

san_that_holds

# settled STATUS REGEX ARGUMENTS... - what it says on a, and its exit status.
settled() {
    local want=$1 line=$2 rc
    ctl a settled disk "${@:3}" >"$LAB_DIR/said" 2>&1
    rc=$?
    cat "$LAB_DIR/said"
    ((rc == want)) && grep -Eq -- "$line" "$LAB_DIR/said"
}

# hangs CHAR - a step: a write of a's VM does, in the target.
hangs() {
    GHOST_NO=$((GHOST_NO + 1))
    hold_write old request a max=1
    vm_open a && vm a write old 0 "$1" && caught old
}

# wrote TAG CHAR - a step: c's VM writes the block.
wrote() {
    vm c write "$1" 0 "$2" && answered c "$1"
}

# finds NAME CHAR - a check: c's VM reads it.
finds() {
    content c 0 || GHOST_GOT=$GHOST_WHY
    is "$1" "$GHOST_GOT" "$2"
}

lab_up
start_hosts
vm_open c || lab_failed "no VM: $GHOST_WHY"
check "an idle LUN is settled" settled 0 '^plugin-disk-vm.sock: settled$'

hangs O || lab_failed "$GHOST_WHY"
isolate a && black_hole a
vm_close a
check "what hangs without any way to fence it is not" settled 1 \
    'not settled: (stale writes may still arrive through a|abandoned writes)' --wait 1s
check "c's VM writes against all advice" wrote early E
release old
settle
finds "the old write lands on top: no was right" O
check "a cannot know: still no" settled 1 'not settled' --wait 1s
heal_network a 1 && heal_network a 2 && heal_paths a
check "it is settled when a is whole again" settled 0 ': settled$' --wait 20s
eventually route_is a local || lab_failed "a does not come home"
eventually peers_serve a || lab_failed "a has no peers"

hangs O || lab_failed "$GHOST_WHY"
vm_close a
check "so is what was fenced" settled 0 ': settled$' --wait 20s
check "c's VM writes" wrote late L
release old
settle
finds "and finds that" L

# ---- a stopped plugin beside a running one -----------------------------------

start_plugin a other
eventually route_is a local other || lab_failed "no second plugin"
stop_plugin a >/dev/null
check "a plugin that stopped with nothing in flight does not count" \
    settled 0 'other.sock: settled$'
start_plugin a
eventually route_is a local || lab_failed "the plugin does not start"
hangs O || lab_failed "$GHOST_WHY"
isolate a && black_hole a
vm_close a
# A plugin that stops with a connection open leaves its socket, as a warning.
# Linux lists both ends of a connection in the client's network namespace.
disconnected() {
    ! grep -q " 03 .* $(socket a)$" /proc/net/unix
}
{ eventually route_is a queueing && eventually disconnected; } ||
    lab_failed "the write is not abandoned"
stop_plugin a >/dev/null
check "the stopped plugin has removed its socket" \
    test ! -e "$LAB_RUN/a/plugin-disk-vm.sock"
check "one that left a write in flight does" settled 1 \
    '/disk.vm: not settled' --wait 1s
check "but not for another" settled 0 ': settled$' --client other
heal_network a 1 && heal_network a 2 && heal_paths a
start_plugin a
check "it is settled once it has run again" settled 0 'vm.sock: settled$' --wait 30s
release old

kill_plugin a
check "a plugin that was killed is no yes" settled 1 \
    'not settled: connection refused' --wait 1s
lab_end
