# SPDX-License-Identifier: BSD-3-Clause
# Writes that outlive their process, on dm-multipath: array.sh has the array.
# shellcheck shell=bash disable=SC2034 # what the lab's words read
#
# Goal: Linux behaves as "What Linux must do" in docs/internals/fencing.md says.  A
# restarted proxy waits for its predecessor's hung write, although no lock file is
# held any more.  Linux 7.4 releases those files; here they are deleted, which has the
# same effect on any kernel.

# shellcheck source=tests/lab/inside/array.sh
. "$(dirname "$0")/array.sh"
LAB_FENCE=drain
lab_up
MAP=$(host_device b)

# ---- Linux -----------------------------------------------------------------------

outlive() {
    "$BUILD/tests/tools/outlive" "$1" "$MAP" "$GHOST_AT" /run/lab/lock
}

holds_none() {
    [[ $(outlive held) == none ]]
}

# abandon HOW SIGNAL - a write hangs in the array, and its process gets that signal.
abandon() {
    GHOST_NO=$((GHOST_NO + 1)) GHOST_AT=$((GHOST_AT + 65536))
    hold alone at=medium "offset=$GHOST_AT" count=4096 max=1
    "$BUILD/tests/tools/outlive" "$1" "$MAP" "$GHOST_AT" /run/lab/lock &
    WRITER=$!
    caught alone || lab_failed "$1: the write is not held"
    kill "-$2" "$WRITER"
    nap 2000
}

completes() {
    release alone
    check "$1: the locks end with the write" within 10000 holds_none
    wait "$WRITER"
}

GHOST_AT=$((32 << 20))
abandon ring KILL
check "ring: a killed process's write keeps the lock on its file description" \
    grep device <(outlive held)
completes ring

abandon thread USR1
is "thread: its process exits, and the write keeps that lock alone" "$(outlive held)" device
check_fails "thread: and the multipath device" 'busy' dmsetup remove "$MAP"
completes thread

for how in write zero command; do
    abandon $how KILL
    is "$how: a killed process keeps all locks until the call returns" \
        "$(outlive held)" "file device"
    completes $how
done

# ---- detour ----------------------------------------------------------------------

b_paths() {
    local disk
    for disk in $(disks b); do
        multipathd "$1" path "$disk" >/dev/null
    done
}

restarted() {
    redirect a b || return
    hold old at=medium "offset=$GHOST_AT" count=4096 max=1
    vm a write old 0 O
    caught old || return
    b_paths fail
    within 20000 route_is a local || not_so "a does not leave b" || return
    kill "${LAB_PID[proxy-b]}"
    within 10000 gone proxy-b || not_so "the old proxy does not exit" || return
    rm -f "$LAB_RUN"/b/*.lock "$LAB_DIR"/b/state/*.held
    start_proxy b
    b_paths reinstate
    GHOST_PATIENCE=12000 overtake a old && content a 0 &&
        eventually post plugin-a-vm /return "{}"
}

programs device-locks
expect_corrupt "a restarted proxy's predecessor has a hung write" device-locks restarted
programs ""
expect_clean "a restarted proxy's predecessor has a hung write" restarted
lab_end
