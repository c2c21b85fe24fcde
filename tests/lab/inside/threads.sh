# SPDX-License-Identifier: BSD-3-Clause
# A ublk device that four threads serve, under a load whose requests overlap.
# shellcheck shell=bash disable=SC2034 # what the lab's functions read
#
# Goal: no error and no wrong data through a failover, a failback, a reload, restarts of the
# plugin, and a rollback to the release in /lab/release.  A read of sector 0 waits for a
# frozen thread, as detourctl settled needs.

# shellcheck source=tests/lab/inside/guest.sh
. "$(dirname "$0")/guest.sh"
lab_enter "$@"
# shellcheck source=tests/lab/inside/disk.sh
. "$(dirname "$0")/disk.sh"
FROZEN=/sys/fs/cgroup/frozen

# threads NAME - the IDs of the plugin's threads whose name matches.
threads() {
    grep -lx "$1" "/proc/${LAB_PID[plugin-a-vm]}"/task/*/comm | cut -d/ -f5
}

has_threads() { (($(threads "$1" | wc -l) == $2)); }

# io_uring starts a worker for each thread that submits, and names it after that thread.
all_have_submitted() {
    local thread
    for thread in $(threads ublk); do
        [[ $(threads "iou-wrk-$thread") ]] || { echo "not thread $thread" && return 1; }
    done
}

has_in_flight() {
    local reads writes
    read -r reads writes <"$sys/inflight" && ((reads + writes >= $1))
}

writes_completed() { awk '{ print $5 }' "$sys/stat"; }
has_completed() { (($(writes_completed) >= $1)); }

# Stops the plugin until the requests in the kernel reach across all threads' tags.
pile_up() {
    kill -STOP "${LAB_PID[plugin-a-vm]}"
    within 10000 has_in_flight 48 || lab_failed "too few requests: $(<"$sys/inflight")"
}

resume() { kill -CONT "${LAB_PID[plugin-a-vm]}"; }

# expect_service WHEN THREADS
expect_service() {
    check "$1: writes complete" within 30000 has_completed $(($(writes_completed) + 80))
    check "$1: the plugin has $2 ublk threads" has_threads ublk "$2"
}

# restart SIGNAL - with the present $BUILD and configuration.
restart() {
    pile_up
    [[ $1 == KILL ]] || resume
    lab_kill plugin-a-vm "$1"
    host_config a
    start_plugin a
}

# Whichever thread gets the read, it must wait for each of the four.
sweep_waits() {
    local thread waited
    for thread in $(threads ublk); do
        echo "$thread" >$FROZEN/cgroup.threads || return
        nap 50
        dd if="$DEVICE" of=/dev/null bs=4k count=1 iflag=direct &
        nap 500
        has_in_flight 1
        waited=$?
        echo "$thread" >$FROZEN/../cgroup.threads
        wait $! && ((waited == 0)) || return
    done
}

lab_up
trap device_leave EXIT
start_proxy a
start_proxy b
start_plugin a
device_up
sys=/sys/block/$(basename "$(readlink -f "$DEVICE")")
udevadm settle
dmesg -c >/dev/null

{ mount -t cgroup2 none /sys/fs/cgroup && mkdir $FROZEN && echo threaded >$FROZEN/cgroup.type &&
    echo 1 >$FROZEN/cgroup.freeze; } || lab_failed "no cgroup to freeze threads in"
check "a read of sector 0 waits for each frozen thread" sweep_waits

lab_start vm a qemu-nbd --format raw --cache none --aio native --persistent --shared 8 \
    --socket "$LAB_RUN/vm.nbd" "$DEVICE"
eventually test -S "$LAB_RUN/vm.nbd" || lab_failed "qemu-nbd does not start"
lab_start blockcheck-a a blockcheck --range 0+4m --unit 4096 --time 0 --rate 150 --threads 6 \
    --max-errors 0 --history "$LAB_DIR/blockcheck-a.history" "nbd+unix://?socket=$LAB_RUN/vm.nbd"
eventually logged blockcheck-a ready || lab_failed "blockcheck does not start"
expect_service "local" 4
restart KILL
expect_service "after a kill" 4
check "each thread has sent I/O to the multipath device" all_have_submitted

pile_up
cut_paths a
resume
expect_route a "redirected *" 20000
expect_service "after a failover" 4
restart KILL
expect_service "after a kill while redirected" 4
heal_paths a
expect_route a local 30000
expect_service "after the failback" 4

BUILD=/lab/release LAB_UBLK_THREADS=1 restart TERM
expect_service "after a rollback to one thread" 1
restart TERM
expect_service "after an upgrade" 4

echo "connections = 4" >>"$LAB_DIR/a/detour.conf"
check "the plugin reloads its configuration" within 10000 post plugin-a-vm /reload '{}'
expect_service "after the reload" 4

start_plugin b
blockcheck_ok a
is "no error in the kernel's log" "$(trouble "$DEVICE")" ""
lab_kill vm TERM
lab_kill device-vmstore TERM
check "the unused device is removed" within 5000 test ! -e "$DEVICE"
lab_end
