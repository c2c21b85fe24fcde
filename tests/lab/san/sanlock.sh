# SPDX-License-Identifier: BSD-3-Clause
# sanlock's leases on a host that loses the SAN: on /dev/detour/vmstore, and on
# the multipath map itself.
# shellcheck shell=bash disable=SC2034 # what the lab reads
#
# Goal: the lease on the device is renewed through the peer, its holder lives and
# nobody else gets it; the one on the map lapses, and its holder is killed, as a
# VM would be.
#
# Timeline: a holds a lease on each, for a process each; t=0 both paths go
# silent; t <= 16 s + 2 s (sanlock's times shortened five-fold: io_timeout 2
# instead of 10 s) the lease on the map has lapsed; t=30 s the paths come back.
# Without a watchdog, since nobody wants to see a reset: sanlock's kills do.

# shellcheck source=tests/lab/outside/device.sh
. "$LAB_TOP/tests/lab/outside/device.sh"

LOCK_MAP=${SAN_DEVICE}1
LOCK_LEASE=$((1 << 20)) # offset of the resource; the lockspace is before it

# locks_init - both lockspaces, each with one resource.
locks_init() {
    machine_sh a "sanlock client init -s device:0:$DEVICE:0 -o 2 &&
        sanlock client init -r device:vm:$DEVICE:$LOCK_LEASE &&
        sanlock client init -s map:0:$LOCK_MAP:0 -o 2 &&
        sanlock client init -r map:vm:$LOCK_MAP:$LOCK_LEASE"
}

locks_join() {
    local n
    n=$(host_number "$1")
    machine_sh "$1" "sanlock client add_lockspace -s device:$n:$DEVICE:0 -o 2 &&
        sanlock client add_lockspace -s map:$n:$LOCK_MAP:0 -o 2"
}

# lease HOST device|map - in the background: a process that lives with its lease.
lease() {
    local device=$DEVICE
    [[ $2 == device ]] || device=$LOCK_MAP
    lab_start "lease-$2-$1" "$1" sanlock client command \
        -r "$2:vm:$device:$LOCK_LEASE" -c /bin/sleep 100000
}

# holds HOST device|map - a condition: sanlock has the lease there, and is not
# still about to get it (ADD) or to give it back (REM).
holds() {
    machine_sh "$1" "sanlock client status" |
        grep -Eq "^r $2:vm:[^ ]* p [0-9]+\$"
}

# lapsed HOST device|map - sanlock has answered, and has it no more.
lapsed() {
    local status
    status=$(machine_sh "$1" "sanlock client status") &&
        ! grep -q "^r $2:vm:" <<<"$status"
}

leave() {
    device_leave "kill -KILL \$(cat /run/lab/lease-*.pid); sanlock client shutdown -f 1"
}

story_up
trap leave EXIT
start_hosts
for h in "${NODES[@]}"; do
    device_up "$h"
    lab_start "sanlock-$h" "$h" sanlock daemon -D -w 0 -o 2 -U root -G root
    must "$h: sanlock runs" within 20000 machine_sh "$h" "sanlock client status"
done
must "lockspaces and resources" locks_init
for h in "${NODES[@]}"; do
    must "$h joins both lockspaces" locks_join "$h"
done
for kind in device map; do
    lease a $kind
    must "a has the lease on the $kind" within 30000 holds a $kind
done

begin=$(now_ms)
black_hole a
expect_route a "redirected *" 15000
check "a still has the lease on the map" holds a map
check "the lease on the map lapses" within 40000 lapsed a map
diag "after $(($(now_ms) - begin)) ms"
check "its holder is killed" within 20000 gone lease-map-a
(($(now_ms) - begin >= 30000)) || nap $((30000 - ($(now_ms) - begin)))
check "the lease on the device is held after 30 s without a path" holds a device
check "its holder lives" running lease-device-a
lease b device
check "b does not get it" within 60000 gone lease-device-b
check "b has no lease on the device" lapsed b device
lease b map
check "b gets the one on the map" within 60000 holds b map

heal_path a 1
heal_path a 2
expect_route a local 60000
check "a still has the lease on the device" holds a device
check "its holder lives on" running lease-device-a
for n in lease-map-a lease-device-a lease-device-b lease-map-b sanlock-a sanlock-b; do
    lab_kill $n KILL
done
for h in "${NODES[@]}"; do
    device_down "$h"
done
story_end
