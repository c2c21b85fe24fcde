# SPDX-License-Identifier: BSD-3-Clause
# A VM whose disk is /dev/detour/vmstore, and its live migration.
# shellcheck shell=bash disable=SC2034 # what the lab reads
#
# Goal: the guest sees no error and reads on each host what it wrote on the other.
#
# Timeline: it moves from a to b while both have their paths; to a and back while a
# takes a detour; to a while a's plugin is killed, and to b while a loses its paths,
# both in the middle of the copying.  Last, its disk is overwritten behind its back,
# which it must notice.
#
# QEMU runs in the hosts, with what libvirt makes of <disk type='block'>,
# cache='none' and io='native'.  The guest is machine/small-vm.c.

# shellcheck source=tests/lab/outside/device.sh
. "$LAB_TOP/tests/lab/outside/device.sh"

QMP=/run/lab/qmp
CONSOLE=$LAB_DIR/log/guest
on=a # the VM's host

# qemu_start HOST [OPTION...]
#
# QEMU 7.2, where it translates, loses pages that change while they are copied, if
# the memory is a multiple of 256 KiB (cpu_physical_memory_sync_dirty_bitmap).
qemu_start() {
    machine_sh "$1" "rm -f $QMP.in $CONSOLE; mkfifo $QMP.in; : >$QMP.out"
    lab_start "qemu-$1" "$1" env "$GUEST_QEMU" -accel tcg,tb-size=16 -M pc -m 4104k \
        -nodefaults -display none -no-reboot -L /usr/share/qemu -L /usr/share/seabios \
        -kernel "$BUILD/tests/lab/small-vm" -debugcon "file:$CONSOLE" -qmp "pipe:$QMP" \
        -blockdev "host_device,node-name=disk,filename=$DEVICE,cache.direct=on,aio=native" \
        -device virtio-blk-pci,drive=disk,addr=4,queue-size=32,request-merging=off \
        "${@:2}"
    order "$1" qmp_capabilities
}

# order HOST COMMAND [ARGUMENTS] - to its QEMU, which obeys.
order() {
    local id=${EPOCHREALTIME/[.,]/}
    machine_sh "$1" "echo '{\"execute\": \"$2\", \"arguments\": ${3-{\}},
        \"id\": $id}' >$QMP.in"
    within 60000 told "$1" "return.*$id" ||
        lab_failed "QEMU on $1: $2: $(machine_sh "$1" "tail -n 3 $QMP.out")"
}

# told HOST PATTERN - a condition: its QEMU has.
told() {
    machine_sh "$1" "grep -q '$2' $QMP.out"
}

round() {
    machine_sh "$on" "cat $CONSOLE" | awk '$1 == "round" && $2 > n { n = $2 }
        END { print n + 0 }'
}

round_above() {
    (($(round) > $1))
}

# expect_rounds WHEN - a whole one, at least; the guest stops at its first trouble.
expect_rounds() {
    within 120000 round_above 0
    must "the guest goes on, on $on: $1" within 60000 round_above $(($(round) + 1))
}

# moves WHEN TO [COMMAND...] - with the command in the middle of the copying.
moves() {
    local from=$on to=$2 uri last
    uri="{\"uri\": \"tcp:$(address "$to" net1):$VM_PORT\"}"
    qemu_start "$to" -incoming defer
    order "$to" migrate-incoming "$uri"
    order "$from" migrate-set-parameters "{\"max-bandwidth\": $VM_SLOWLY}"
    order "$from" migrate "$uri"
    expect_rounds "its memory is being copied"
    "${@:3}"
    order "$from" migrate-set-parameters "{\"max-bandwidth\": $VM_FAST}"
    must "$1: the VM is on $to" within 120000 told "$to" RESUME
    last=$(round)
    stop "qemu-$from"
    on=$to
    within 60000 round_above 0
    check "it counts on from round $last" round_above "$last"
    expect_rounds "$1"
}

home() {
    heal_path a 1
    heal_path a 2
    expect_route a local 60000
}

leave() {
    device_leave true
}

story_up
trap leave EXIT
start_hosts
for h in "${NODES[@]}"; do
    machine_sh "$h" "dmesg -c >/dev/null"
    device_up "$h"
done
qemu_start a
expect_rounds "it has booted"
moves "both have their paths" b

black_hole a
expect_route a "redirected *" 15000
moves "to a redirected host" a
moves "from a redirected host" b
home
moves "while its next host's plugin dies" a plugin_dies a
moves "while its host loses the SAN" b black_hole a
expect_route a "redirected *" 15000
home

machine_sh a "dd if=/dev/zero of=$DEVICE bs=128k count=1 conv=fsync" >/dev/null
check "the guest notices what it has not written" \
    within 30000 machine_sh b "grep -q ^wrong $CONSOLE"
stop qemu-b
for h in "${NODES[@]}"; do
    is "$h: nothing in its kernel's log" "$(device_errors "$h")" ""
    device_down "$h"
done
story_end
