#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: deploy; needs: root kernel-hosts lvm addpart
# subject: deploy/ha/vm-hook
# The VM hook on real block devices: partitions, and volumes over two LUNs.  Their host
# then loses its paths and networks.  A hung dd stands for a killed VM's write.
#
# Goal: the hook finds each disk's LUNs.  Without a route, the stop of an idle VM ends at
# once, whatever its neighbours have queued.  A VM with a write waits until that has ended.

LAB_BACKEND=kernel LAB_SOCKET=both LAB_LUN_SIZE=64M
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
ARRAY_VOLUMES=2
# shellcheck source=tests/array/san.sh
. "$LAB_TOP/tests/array/san.sh"
LAB_HOSTS=(a b) LAB_START_MS=90000 PATIENCE_MS=120000 LAB_LUN_CONFIG=
has_kernel() { [[ $1 == a ]]; }
lun_device() { echo "iscsi://$(address san san1):3260,$(address san san2):3260/$LAB_IQN/$1"; }

lab_up
for host in a b; do
    printf '\n[lun archive]\ndevice = %s\n' "$(lun_device 2)" >>"$LAB_DIR/$host/detour.conf"
done
start_hosts
LAB_LUN=archive start_plugin a other

mkdir "$LAB_DIR/bin"
printf '#!/bin/sh\nexec %s --config %s "$@"\n' "$BUILD/detourctl" "$LAB_DIR/a/detour.conf" |
    install /dev/stdin "$LAB_DIR/bin/detourctl"
printf '#!/bin/sh\necho "$*" >>%s\n' "$LAB_DIR/log/hook" | install /dev/stdin "$LAB_DIR/bin/logger"
# "patient" would outlast each check that expects no wait, and "hasty" none that expects one.
sed 's/^STOP_S=.*/STOP_S=900/' "$LAB_TOP/deploy/ha/vm-hook" >"$LAB_DIR/patient"
sed 's/^STOP_S=.*/STOP_S=1/' "$LAB_TOP/deploy/ha/vm-hook" >"$LAB_DIR/hasty"

start_device() { # NAME CLIENT
    lab_start "device-a-$1" a "$BUILD/detour-device" --config "$LAB_DIR/a/detour.conf" \
        --socket "$(socket a "$2")" "$1"
    eventually in_host a test -b "/dev/detour/$1" || lab_failed "no device $1"
}

lvm() {
    in_host a "$(type -P lvm)" "$1" --devices /dev/detour/disk-part1,/dev/detour/other "${@:2}" \
        --config 'backup { backup=0 archive=0 } activation { udev_sync=0 udev_rules=0 }' >&2
}

# hook patient|hasty SOURCE ARGUMENT... - becomes the command for a VM with that disk.
hook() {
    local xml="<domain type='kvm'><disk type='block'><source $2/></disk></domain>"
    # shellcheck disable=SC2016 # for the inner shell
    command=(env "PATH=$LAB_DIR/bin:$PATH" sh -c 'echo "$0" | sh "$@"' "$xml" "$LAB_DIR/$1" "${@:3}")
}

is_on() { # NAME SOURCE LUNS
    hook patient "$2" --luns
    is "$1" "$(in_host a "${command[@]}")" "$3"
}

stops_at_once() { # NAME SOURCE
    local began=$SECONDS
    hook patient "$2" vm release end destroyed
    check "$1" in_host a timeout 400 "${command[@]}"
    echo "# it took $((SECONDS - began)) s"
}

begin_stop() { # NAME SOURCE
    hook hasty "$2" "$1" release end destroyed
    lab_start "stop-$1" a "${command[@]}"
}

# waits NAME - that stop still runs, long after its limit for writes that are not sent again.
waits() {
    eventually grep -q "VM $1 .*libvirt waits" "$LAB_DIR/log/hook" && running "stop-$1"
}
has_ended() { ! running "stop-$1"; }

write() { # NAME DEVICE
    lab_start "writer-$1" a dd if=/dev/zero "of=$2" bs=4k count=1 seek=1 oflag=direct
}

start_device disk vm
start_device other other
for n in 1 2 3; do
    in_host a addpart /dev/detour/disk $n $((n * 32768 - 30720)) 32768
done
eventually in_host a test -b /dev/detour/disk-part3 || lab_failed "no partitions"
{
    lvm vgcreate --physicalextentsize 1m san /dev/detour/disk-part1 /dev/detour/other &&
        lvm lvcreate --zero n --name idle --extents 2 san /dev/detour/disk-part1 &&
        lvm lvcreate --zero n --name busy --extents 2 san /dev/detour/disk-part1 &&
        lvm lvcreate --zero n --name wide --extents 4 --stripes 2 san &&
        in_host a sh -c 'mkfs.ext2 -q /dev/mapper/san-wide && mkdir /run/fs &&
            mount -t ext4 /dev/mapper/san-wide /run/fs && : >/run/fs/image && sync'
} 2>"$LAB_DIR/log/lvm" || lab_failed "no volumes"

is_on "a partition" "dev='/dev/detour/disk-part2'" disk
is_on "a device that is named after its client" "dev='/dev/detour/other'" archive
is_on "a volume on one LUN of its group" "dev='/dev/mapper/san-idle'" disk
is_on "a volume over two LUNs" "dev='/dev/mapper/san-wide'" archive,disk
is_on "a file on it" "file='/run/fs/image'" archive,disk

# ---- no route ---------------------------------------------------------------

array rule name=old lun=1 op=write hold=before count=1 >/dev/null
write volume /dev/mapper/san-busy
eventually array_holds old 1 || lab_failed "the array holds no write"
black_hole a
cut_network a 1
cut_network a 2
eventually route_is a queueing || lab_failed "a keeps its route"
write partition /dev/detour/disk-part3

stops_at_once "an idle VM stops: on a volume" "dev='/dev/mapper/san-idle'"
stops_at_once "on a partition" "dev='/dev/detour/disk-part2'"
stops_at_once "on a socket" "type='unix' path='$LAB_RUN/a/vm.fast'"
begin_stop volume "dev='/dev/mapper/san-busy'"
begin_stop partition "dev='/dev/detour/disk-part3'"
begin_stop unknown "dev='/dev/missing'"
check "a VM with a write waits: on a volume" waits volume
check "on a partition" waits partition
check "on a disk that cannot be traced" waits unknown

array release old >/dev/null
heal_paths a
heal_network a 1
heal_network a 2
for name in volume partition unknown; do
    check "with a route, the stop ends: $name" eventually has_ended $name
done
check_fails "and no write is left" '' running writer-volume

# ---- no plugin --------------------------------------------------------------

kill_plugin a
write partition /dev/detour/disk-part3
begin_stop unserved "dev='/dev/detour/disk-part3'"
check "a write that only the kernel has is waited for" waits unserved
stops_at_once "an idle volume needs no plugin" "dev='/dev/mapper/san-idle'"
lab_kill device-a-disk TERM
in_host a "$BUILD/detour-device" --end disk 2>>"$LAB_DIR/log/end"
kill_plugin a other
in_host a sh -c "mkdir -p /etc/systemd/system && rm $LAB_RUN/a/plugin-*.sock &&
    ln -s /dev/null /etc/systemd/system/detour-plugin@.service"
check "a bypass of detour ends the wait" eventually has_ended unserved
lab_end
