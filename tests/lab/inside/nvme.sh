# SPDX-License-Identifier: BSD-3-Clause
# NVMe over TCP with the kernel's own multipath: ANA states, a lost controller.
# shellcheck shell=bash
#
# Goal: a path that ANA takes away is seen as such; one is enough; when none is
# usable the route is redirected, though the kernel queues and reports nothing;
# no error, and home again.  Linux's NVMe target has no reservations before
# 6.13: fence = drain, so that what the kernel holds is waited for.
# Timeline: port 1 inaccessible, back; its controller deleted, connected anew;
# both inaccessible, back.
#
# a has the namespace through both ports, b the disk behind it under the
# namespace's name.

# shellcheck source=tests/lab/inside/guest.sh
. "$(dirname "$0")/guest.sh"
lab_enter "$@"
load_modules nvme

# shellcheck source=tests/lab/inside/nvme-target.sh
. "$(dirname "$0")/nvme-target.sh"

# controller N - that is connected to port N: nvme0.
controller() {
    local c
    c=$(grep -l "trsvcid=${NVME_PORT[$1]}" /sys/class/nvme/*/address) &&
        basename "$(dirname "$c")"
}

# usable N - a condition: a's plugin sees so many good paths.
usable() {
    [[ $(value plugin-a-vm 'lun_status.paths.*.state' | grep -o good | wc -l) \
        == "$1" ]]
}

san_up || lab_failed "the SAN does not come up"
{ truncate -s 64M /san/ns1 && losetup /dev/loop1 /san/ns1; } || lab_failed "no disk"
check "the NVMe target comes up" nvme_target /dev/loop1
check "connected to port 1" nvme_connect 1
check "connected to port 2" nvme_connect 2
check "both controllers are live" within 10000 live 2
check "one namespace over both" within 5000 test -b /dev/nvme0n1
dmsetup create ns1 --uuid "mpath-uuid.$NVME_UUID" \
    --table "0 $((64 << 11)) linear /dev/loop1 0"
within 5000 test -b /dev/mapper/ns1 || lab_failed "no map for b"

LAB_FENCE=drain
LAB_DEVICE["a"]=/dev/nvme0n1
LAB_DEVICE["b"]=/dev/mapper/ns1
for h in a b; do
    host_config $h
done
start_hosts
is "a and b see one LUN" "$(value plugin-a-vm lun_status.id)" \
    "$(value plugin-b-vm lun_status.id)"
check "a has two paths" within 5000 usable 2
load_start a --rate 25 --depth 4

ana 1 inaccessible
check "a path without access is not good" within 5000 usable 1
expect_io a 5000
is "the other is enough" "$(route_of a)" local
ana 1 optimized
check "it is good again" within 5000 usable 2

lost=$(controller 1)
echo 1 >"/sys/class/nvme/$lost/delete_controller"
check "a lost controller takes its path along" within 5000 usable 1
expect_io a 5000
is "one is enough again" "$(route_of a)" local
check "connected to port 1 again" nvme_connect 1
check "and its path is there" within 10000 usable 2

ana 1 inaccessible
ana 2 inaccessible
expect_route a "redirected *" 10000
ana 1 optimized
ana 2 optimized
expect_route a local 20000
check "both paths are good" within 5000 usable 2
expect_io a 5000
expect_no_error a
lab_end
