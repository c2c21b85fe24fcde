#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: root namespaces multipath lvm
# detourctl check on the host's other software: multipath and LVM as their own
# tools read them, what bypasses detour, and Proxmox VE.
set -u

# shellcheck source=tests/lib/sysroot.sh
. "$(dirname "$0")/../lib/sysroot.sh"
sysroot_enter "$@"

new() {
    sysroot_new
    device=/dev/mapper/vmstore
}

# expect NAME REGEX - the findings about $topic, as "LEVEL: TEXT" lines, match;
# "" means that there are none.  The host is then as new.
expect() {
    local found
    printf '%s\n' '[cluster]' name=c number=1 '[host h1]' number=1 \
        address=127.0.0.1 '[self]' "rundir=$DIR" "statedir=$DIR" \
        "${more-}" '[lun vmstore]' "device=$device" "${lun_keys-}" >"$DIR/conf"
    found=$("$BUILD/detourctl" --config "$DIR/conf" --sysroot "$ROOT" --json check "${@:3}" |
        jq -r --arg topic "$topic" \
            '.findings[] | select(.text | test($topic)) | .level + ": " + .text')
    if [[ $2 && $found =~ $2 || ! $2$found ]]; then
        pass "$1"
    else
        fail "$1" "found: $found"
    fi
    new
}
new

# ---- transports --------------------------------------------------------------

topic='^/sys/class/'
# below DISK DIRECTORY - where the disk lies in /sys/devices
below() {
    mkdir -p "$ROOT/sys/devices/$2" "$ROOT/sys/class/block/$1"
    mv "$ROOT/sys/class/block/$1" "$ROOT/sys/devices/$2"
    ln -sr "$ROOT/sys/devices/$2/$1" "$ROOT/sys/class/block"
}
iscsi() {
    below sdb platform/host3/session1/target3:0:0/3:0:0:1/block
    put /sys/class/iscsi_session/session1/recovery_tmo "$1"
    put /sys/class/iscsi_session/session2/recovery_tmo 120
}
fibre_channel() {
    below sdb pci0000:00/host7/rport-7:0-2/target7:0:0/7:0:0:1/block
    put /sys/class/fc_remote_ports/rport-7:0-2/fast_io_fail_tmo "$1"
    put /sys/class/fc_remote_ports/rport-7:0-0/fast_io_fail_tmo off
}
fabrics() {
    device=/dev/nvme1n1
    put $device data
    below nvme1n1 virtual/nvme-subsystem/nvme-subsys1
    put /sys/class/nvme/nvme2/fast_io_fail_tmo "$1"
    put /sys/class/nvme/nvme1/fast_io_fail_tmo off
    mkdir "$ROOT"/sys/class/nvme/{nvme2/nvme1c2n1,nvme1/nvme1c1n11}
}
for transport in iscsi fibre_channel fabrics; do
    $transport 5
    expect "$transport: what carries no path of the LUN is ignored" ""
done
iscsi 2
expect "an iSCSI path fails before its next login" '^note: .*recovery_tmo is 2: a connection reset'
iscsi 120
expect "iSCSI waits longer than a guest" '^warning: .*session1/recovery_tmo is 120: .* waits 120 s'
fibre_channel off
expect "Fibre Channel waits for ever" '^warning: .*rport-7:0-2/fast_io_fail_tmo is off'
fabrics off
expect "so does NVMe" '^warning: .*nvme2/fast_io_fail_tmo is off'
fabrics off
check "its remedy is a udev rule, because nvme-cli 2.0 to 2.8 has no option" \
    grep -q 'udev rule.*docs/san.md' <("$BUILD/detourctl" --config "$DIR/conf" --sysroot "$ROOT" --json check)
new
iscsi 0
expect "iSCSI gives a path up at once" 'warning: [^ ]*session1/recovery_tmo is 0: .*after each write'
fibre_channel 0
expect "so does Fibre Channel" '^warning: .*rport-7:0-2/fast_io_fail_tmo is 0: .*after each write'
for keys in path_fence=no fence=drain; do
    fibre_channel 0
    lun_keys=$keys expect "that does not matter with $keys" ""
done
fabrics 0
expect "nor on NVMe" ""
lpfc() { fibre_channel 5 && put "/sys/class/scsi_host/$1/lpfc_fcp_wait_abts_rsp" "$2"; }
lpfc host7 0
expect "lpfc does not wait for its aborts" '^warning: .*host7/lpfc_fcp_wait_abts_rsp is 0'
lpfc host7 1
expect "it does after the next boot" ""
lpfc host8 0
expect "another HBA need not" ""
without_keep_alive() {
    fabrics 5
    put /sys/class/nvme/nvme2/kato 0
    put /sys/class/nvme/nvme2/transport "$1"
}
without_keep_alive tcp
lun_keys=fence=drain expect "an NVMe controller has no keep alive timeout" '^problem: .*nvme2/kato is 0'
without_keep_alive tcp
lun_keys=path_fence=no expect "only path_fence needs one" ""
without_keep_alive pcie
expect "a local controller needs none" ""
fabrics 5
put /sys/class/nvme/nvme2/reconnect_delay 0
expect "an NVMe controller reconnects at once" '^problem: .*nvme2/reconnect_delay is 0'

topic="detour's hook, so"
hooks=/etc/libvirt/hooks
with_plugin() { put /etc/systemd/system/multi-user.target.wants/detour-plugin@vmstore.service ""; }
with_libvirt() { put /etc/libvirt/qemu.conf "" && put /usr/sbin/detour-vm-hook "" && with_plugin; }
hook() { DESTDIR=$ROOT "$TOP/deploy/ha/vm-hook" "$1"; }
with_plugin
expect "a host without libvirt needs no hook for it" ""
put /etc/libvirt/qemu.conf ""
expect "nor does one without an enabled plugin" ""
with_libvirt
expect "libvirt lacks the hook" '^warning: libvirt does not run'
with_libvirt
put $hooks/qemu 'echo mine' && chmod +x "$ROOT$hooks/qemu"
expect "another hook is no substitute" '^warning: libvirt does not run'
with_libvirt
hook --attach
expect "the remedy works" ""
with_libvirt
hook --attach && hook --detach && rm "$ROOT/usr/sbin/detour-vm-hook"
expect "the hook's package was removed" '^warning: libvirt does not run'
with_libvirt
put $hooks/qemu 'exec /usr/sbin/detour-vm-hook "$@"' && chmod +x "$ROOT$hooks/qemu"
expect "so does a script that calls the hook" ""
with_libvirt
put $hooks/qemu 'exec /usr/sbin/detour-vm-hook "$@"'
expect "unless it is not executable" '^warning: libvirt does not run'

topic='iostats'
put /sys/class/block/sdb/queue/iostats 1
put /sys/class/block/sdz/queue/iostats 0
expect "another LUN's path needs no counters" ""
put /sys/class/block/sdb/queue/iostats 0
expect "a path without counters" '^warning: /sys/class/block/sdb/queue/iostats is 0'
fabrics 5
put /sys/class/nvme/nvme1/nvme1c1n11/queue/iostats 0
put /sys/class/nvme/nvme2/nvme1c2n1/queue/iostats 0
expect "and one of NVMe" '^warning: /sys/class/nvme/nvme2/nvme1c2n1/queue/iostats is 0[^/]*$'

topic='iSCSI sessions'
ip link add card1 type veth peer name card2
ip addr add 198.51.100.1/24 dev card1
ip addr add 198.51.100.2/24 dev card2
unbound() {
    iscsi 5
    put "/sys/class/iscsi_connection/connection$1:0/address" 198.51.100.99
    put "/sys/class/iscsi_session/session$1/ifacename" default
}
unbound 1
expect "iSCSI sessions that share one cable" '^warning: card[12] and card[12] are in the same network'
unbound 2
expect "but not those of another array" ""
ip link del card1

# ---- multipath ---------------------------------------------------------------

topic='^multipath|multipath settings'
own() { printf 'multipaths {\n multipath {\n  wwid %s\n  %s\n }\n}\n' "$WWID" "$1"; }
good=$(own 'no_path_retry fail') key='defaults {\n reservation_key file\n}'

put /etc/multipath.conf "$good\noverrides {\n no_path_retry queue\n}"
expect "the LUN's section beats overrides" ""
put /etc/multipath.conf "$(own 'no_path_retry queue# for now')"
expect "no_path_retry queue" '^problem: .*no_path_retry queue in multipaths'
put /etc/multipath.conf 'defaults {\n features "1 queue_if_no_path"\n}'
expect "queue_if_no_path" '^problem: .*queue_if_no_path in defaults'
put /etc/multipath.conf 'defaults {\n no_path_retry fail\n}'
put /sys/class/block/sdb/device/vendor "LIO-ORG "
put /sys/class/block/sdb/device/model "disk1"
expect "the array's built-in entry beats defaults" 'no_path_retry .* in devices'
put /etc/multipath.conf 'defaults {\n no_path_retry fail\n}'
expect "an array without such an entry" ""
rm -r "$ROOT/sys/class/block/sdb/device"
expect "an unknown array may have one" '^warning: .*built-in entry'
put /etc/multipath.conf "devices {\n device {\n vendor OTHER\n product X
 fast_io_fail_tmo off\n }\n}\n$good"
expect "another array's entry" ""
put /etc/multipath.conf "overrides {\n fast_io_fail_tmo off\n}\n$good"
expect "fast_io_fail_tmo off" '^warning: .*fast_io_fail_tmo off in overrides'
put /etc/multipath/conf.d/pr.conf "$key"
expect "reservation_key in a drop-in alone" '^problem: .*reservation_key'
put /etc/multipath.conf "defaults {\r\n path_selector service-time 0\r
 reservation_key file\r\n}\r"
expect "after a value of two words, with CRLF" '^problem: .*reservation_key'
put /etc/multipath.conf "$(own 'reservation_key 0x1234')"
put /etc/multipath/conf.d/detour.conf "$good"
device=/dev/disk/by-id/dm-uuid-mpath-$WWID
expect "in a second section of the LUN" 'reservation_key 0x1234 in multipaths'
put /etc/multipath.conf "$key"
mapped dm-4 vg-lv LVM-x dm-3
device=/dev/mapper/vg-lv
expect "below a LUN that is a logical volume" '^problem: .*reservation_key'
put /etc/multipath.conf "$good\n$(WWID=3600b own 'reservation_key 0x1234')"
expect "not in another LUN's section" ""
mkdir "$DIR/bin"
printf '#!/bin/sh\necho broken >&2\nexit 3\n' >"$DIR/bin/multipath"
chmod +x "$DIR/bin/multipath"
PATH=$DIR/bin:$PATH expect "a tool that fails" '^warning: .*status 3: broken'

# ---- LVM ---------------------------------------------------------------------

topic='LVM'
map='"r|^/dev/mapper/vmstore|"'
# lvm_has SETTINGS [DEVICE [PARTITION]]
lvm_has() {
    detour_device "${2-nbd1000}" "${3-}"
    put /etc/lvm/lvm.conf "devices { $1 }"
}
listed() { put /etc/lvm/devices/system.devices "VERSION=1.1.1\n$1 PVID=."; }

lvm_has "global_filter = [ $map ]"
expect "a filter that rejects the multipath device" ""
lvm_has "filter = [ 'r|^/dev/mapper/vmstore|' ]" ublkb0
expect "the other filter, in single quotes, with ublk" ""
lvm_has ""
expect "no filter" '^warning: .* on /dev/mapper/vmstore too'
lvm_has ""
rm -r "$ROOT/etc/lvm"
expect "a copy of a host without LVM" ""
lvm_has "global_filter = [ $map, \"a|.*|\" ]"
expect "accepted under another name" '^warning: .* on /dev/mapper/vmstore too'
lvm_has "global_filter = [ \"r|/dev/nbd.*|\", $map ]"
expect "Proxmox VE's filter hides both" '^warning: LVM finds no volume group'
lvm_has "global_filter = [ \"r|/dev/nbd.*|\", $map ]"
advised=$("$BUILD/detourctl" --config "$DIR/conf" --sysroot "$ROOT" check | grep -o '"a|[^"]*"')
is "the advice accepts no other LUN or partition" "$advised" '"a|^/dev/detour/vmstore$|"'
new
lvm_has "global_filter = [ $advised, \"r|/dev/nbd.*|\", $map ]"
expect "and it works" ""
lvm_has "global_filter = [ \"a|^/dev/detour/|\", \"r|/dev/nbd.*|\", $map ]"
expect "so does accepting all of detour's devices" ""
lvm_has "global_filter = [ \"r|^/dev/detour/vmstore|\", $map ]"
expect "a guest's volume group, hidden by name" '^note: '
lvm_has "global_filter = [ $map ]"
put /etc/lvm/lvmlocal.conf 'devices { global_filter = [ "r|/dev/zd.*|" ] }'
expect "lvmlocal.conf replaces the filter" '^warning: .*vmstore too'
lvm_has 'global_filter = [ "r|^/dev/mapper/vmstore$|" ]' nbd1000 2
mapped dm-4 vmstore-part2 "part2-mpath-$WWID" dm-3
expect "a partition that the filter misses" 'on /dev/mapper/vmstore-part2 too'
lvm_has ""
put /dev/nbd1000 data
put /run/udev/data/b43:96 E:ID_FS_TYPE=LVM2_member
expect "no physical volume, whatever udev remembers" ""
lvm_has "scan = [ \"/dev/mapper\" ] global_filter = [ $map ]"
expect "LVM does not search /dev/detour" '^warning: LVM finds no volume group'
lvm_has "global_filter = [ $map ]"
put /etc/udev/rules.d/68-detour-lvm.rules '# from before pvcreate'
expect "udev rules that lack the physical volume" '^warning: .*on a snapshot'
lvm_has "global_filter = [ $map ]"
put /etc/lvm/lvmlocal.conf 'devices { use_devicesfile = 1 }'
listed "IDTYPE=mpath_uuid IDNAME=mpath-$WWID DEVNAME=/dev/mapper/mpatha"
expect "a devices file overrules the filter" '^warning: .*vmstore only'
lvm_has 'use_devicesfile = 1 search_for_devnames = "auto" device_ids_refresh = 0'
listed "IDTYPE=devname IDNAME=/dev/nbd1000 DEVNAME=/dev/nbd1000"
expect "a devices file with detour's device" ""
lvm_has 'use_devicesfile = 1 search_for_devnames = "all"'
listed "IDTYPE=devname IDNAME=/dev/nbd1000 DEVNAME=/dev/nbd1000"
expect "search_for_devnames = all" '^warning: .*search_for_devnames'
lvm_has "global_filter = [ $map"
expect "a file that LVM cannot read" '^warning: .*not checked'
# spare NO_PATH_RETRY [PATTERN] - a second multipath device, which is not detour's.
spare() {
    lvm_has "global_filter = [ $map ${2:+, \"$2\"} ]"
    mapped dm-5 spare mpath-3600b sdc
    put /etc/multipath.conf "defaults {\n no_path_retry $1\n}"
}
spare queue
expect "a spare LUN that queues" '^warning: LVM reads /dev/mapper/spare \(WWID 3600b\)[^:]*$'
spare 12
mapped dm-6 system-root LVM-x dm-5
expect "one that is in use" '^note: LVM reads /dev/mapper/spare'
for option in '' --dry-run; do
    spare queue
    mapped dm-6 cold-disk LVM-x dm-5
    put /etc/pve/storage.cfg ""
    check "on Proxmox VE, check $option takes it for a fault" \
        jq -en 'input.findings[] | select(.name == "other-lun-queues").fault' \
        <("$BUILD/detourctl" --config "$DIR/conf" --sysroot "$ROOT" --json check $option)
    expect "because no guest would start" 'warning: LVM reads .*no guest starts' $option
done
spare queue
below sdc host3/session2/block
put /proc/mounts "/dev/dm-5 / ext4 rw 0 0"
expect "the system's own LUN, which must not be hidden" ""
spare fail
expect "one that does not queue" ""
spare queue 'r|spare|'
expect "one that LVM rejects" ""
for age in '-1 hour' '+1 hour'; do
    lvm_has "global_filter = [ $map ]"
    put /usr/share/initramfs-tools/hooks/lvm2 ""
    put /usr/sbin/update-initramfs ""
    put /proc/sys/kernel/osrelease 6.1.0
    put /boot/initrd.img-6.1.0 ""
    touch -d "$age" "$ROOT/boot/initrd.img-6.1.0"
    expect "an initramfs of $age" "$([[ $age == +* ]] || echo 'newer than the initramfs')"
done

# edited LINE - the periodic check has seen the initramfs's filter before this edit.
edited() {
    lvm_has "global_filter = [ $map ]"
    put /usr/share/initramfs-tools/hooks/lvm2 ""
    put /usr/sbin/update-initramfs ""
    put /proc/sys/kernel/osrelease 6.1.0
    put /boot/initrd.img-6.1.0 ""
    touch -d '-1 hour' "$ROOT/boot/initrd.img-6.1.0" "$ROOT"/etc/lvm/*
    "$BUILD/detourctl" --config "$DIR/conf" --sysroot "$ROOT" check --save
    echo "$1" >>"$ROOT/etc/lvm/lvm.conf"
}
edited '# a comment'
expect "a comment needs no new initramfs" ""
edited 'devices { filter = [ "r|/dev/zd|" ] }'
expect "a changed filter does" 'newer than the initramfs'

# ---- what a failover needs besides the LUN -----------------------------------

topic='io_uring'
put /proc/sys/kernel/io_uring_disabled 2
detour_device ublkb0
expect "ublk without io_uring" '^problem: .*freeze'
put /proc/sys/kernel/io_uring_disabled 2
detour_device nbd1000
expect "nbd without it" '^warning: .*CPU time'

topic='Linux [0-9]'
on_kernel() {
    put /proc/sys/kernel/osrelease "$1"
    lun_keys=$2 expect "$1 with ${2//$'\n'/, }" "$3"
}
on_kernel 6.17.13-9-pve 'driver = ublk' '^warning: driver = ublk, but .* can crash'
on_kernel 6.17.13-9-pve 'driver = auto' '^note: driver = auto selects nbd'
on_kernel 6.17.2-1-pve $'driver = auto\nublk_threads = 4' '^warning: ublk_threads = 4, but'
on_kernel 6.17.2-1-pve $'driver = nbd\nublk_threads = 4' ""
on_kernel 7.3.11 $'driver = ublk\nublk_threads = 4' ""
on_kernel 99.0.0 'driver = auto' '^note: Linux 99.0.0 is newer'

topic='selects nbd on this kernel'
with_ublk() {
    put "/lib/modules/$1/kernel/drivers/block/ublk_drv.ko.xz" module
    on_kernel "$@"
}
with_ublk 6.12.57+deb13-amd64 'driver = auto' '^note: .*three to five times'
with_ublk 6.12.57+deb13-amd64 'driver = nbd' ""
with_ublk 6.1.0-40-amd64 'driver = auto' ""
with_ublk 6.16.3 'driver = auto' ""
on_kernel 6.12.0-without-ublk 'driver = auto' ""
put /proc/sys/kernel/io_uring_disabled 2
with_ublk 6.12.0-without-io_uring 'driver = auto' ""

topic='is on the SAN'
# boots_from DIRECTORY MOUNTS - sdc is in that directory of /sys/devices.
boots_from() {
    below sdc "$1/block"
    mapped dm-8 system-root LVM-x sdc
    put /proc/mounts "${2-/dev/mapper/system-root / ext4 rw 0 0}"
}
for transport in host3/session2 host7/rport-7:0-2; do
    boots_from $transport
    expect "the state directory behind $transport" '^problem: The state directory .*dm-8'
done
boots_from ata1/host0
expect "on a local disk" ""
boots_from host3/session2 "/dev/dm-8 / ext4 rw 0 0\n/dev/sdb $DIR ext4 rw 0 0"
expect "only the root file system" '^warning: The root file system'
boots_from host3/session2 "/dev/sdb / ext4 rw 0 0\n/dev/dm-8 ${DIR%?} ext4 rw 0 0"
expect "another mount with a similar name" ""
boots_from host3/session2 'rpool/ROOT/pve-1 / zfs rw 0 0'
put /run/udev/data/b8:32 'E:ID_FS_LABEL=rpool\nE:ID_FS_TYPE=zfs_member'
mkdir -p "$ROOT/sys/dev/block" && ln -s ../../class/block/sdc "$ROOT/sys/dev/block/8:32"
check "init notes it" grep -q 'is on the SAN' <("$BUILD/detourctl" --config "$DIR/conf" --sysroot "$ROOT" init --dry-run)
expect "a member of a ZFS pool" '^problem: The state directory .*sdc'

topic='is in memory'
boots_from ata1/host0 "/dev/sdb / ext4 rw 0 0\nstate $DIR tmpfs rw 0 0"
expect "the state directory on a tmpfs" '^note: .*stale write'
boots_from ata1/host0 "/dev/sdb / ext4 rw 0 0\ntmpfs /run tmpfs rw 0 0"
expect "another directory on one" ""

topic='also carry the SAN'
install -m 600 /dev/null "$DIR/pem"
ip link add san0 type veth peer name lan0
ip address add 10.9.1.1/24 dev san0 && ip link set san0 up
ip address add 10.9.2.1/24 dev lan0 && ip link set lan0 up
# Nobody is there, and the check's connections are to fail at once.
ip rule add ipproto tcp prohibit
# peer_at ADDRESSES [DRIVER] - beside a session over san0.
peer_at() {
    more=$(printf '%s\n' {ca,cert,key}="$DIR/pem" '[host h2]' number=2 "address=$1")
    iscsi 5
    put /sys/class/scsi_host/host3/proc_name "${2-iscsi_tcp}"
    put /sys/class/iscsi_connection/connection1:0/address 10.9.1.9
}
peer_at 10.9.1.2
expect "a peer on the iSCSI interface" '^warning: .*\(san0\)'
peer_at 10.9.1.2,10.9.2.2
expect "with a second address elsewhere" ""
peer_at 10.9.1.2 qla4xxx
expect "an iSCSI HBA has its own ports" ""
peer_at 10.9.2.2
for entry in san0/lower_eth0 lan0/lower_eth0 lan0/lower_tap0 eth0/device; do put "/sys/class/net/$entry" ""; done
expect "a VLAN and a bridge on one port" '^warning: .*\(eth0\)'
fabrics 5
put /sys/class/nvme/nvme2/transport tcp
put /sys/class/nvme/nvme2/address traddr=10.9.2.9,trsvcid=4420
expect "NVMe over TCP" '^warning: .*\(lan0\)'
device=iscsi://10.9.2.9/iqn.2020-01.test:t/1
expect "iscsi://" '^warning: .*\(lan0\)'
topic='share a network port|also carry the SAN'
# ports ADDRESS ENTRY... - a peer's address, and files in /sys/class/net.
ports() {
    peer_at "$1"
    for entry in "${@:2}"; do put "/sys/class/net/$entry" ""; done
}
ports 10.9.2.2 {san0,lan0}/mtu eth0/device
expect "internal ports of Open vSwitch" '^warning: It is unknown .* below san0, lan0\.'
ports 10.9.2.2 san0/device lan0/mtu
expect "a tunnel to the peers" '^warning: It is unknown .* below lan0\.'
ports 10.9.2.2 san0/mtu lan0/device
expect "or to the SAN" '^warning: It is unknown .* below san0\.'
ports 10.9.1.2 san0/mtu eth0/device
expect "one internal port for both" '^warning: Every peer .*\(san0\)'
ports 10.9.2.2 {san0,lan0}/device
expect "two adapters" ""
more=

# ---- what bypasses detour ----------------------------------------------------

topic='without detour'
# process PID FILE WORD... - it has FILE open.
process() {
    mkdir -p "$ROOT/proc/$1/fd"
    ln -s "$2" "$ROOT/proc/$1/fd/9"
    printf '%s\0' "${@:3}" >"$ROOT/proc/$1/cmdline"
}
process 10 /dev/dm-3 nbdkit --foreground detour lun=vmstore
process 11 /dev/dm-3 /usr/sbin/detour-proxy
process 12 /dev/dm-30 /usr/bin/kvm -name other
mapped dm-4 vmstore-part1 "part1-mpath-$WWID" dm-3
mapped dm-5 detour_vmstore_busy DETOUR-detour_vmstore_busy dm-3
expect "detour itself, another disk and an unused partition" ""
process 12 /dev/dm-4 /usr/bin/qemu-system-x86_64 -name guest=web1,debug-threads=on
mapped dm-4 vmstore-part1 "part1-mpath-$WWID" dm-3
expect "a VM on a partition" '^warning: .*VM web1 \(PID 12\)'
mapped dm-70 vg-db LVM-x dm-3
expect "an active volume" '^warning: .*volume vg-db'
put /proc/mounts '/dev/mapper/vmstore /vms ocfs2 rw 0 0'
expect "a file system" '^warning: .*file system /vms'
for lun in 1 12; do
    process 12 /dev/null qemu-system-x86_64 -name guest=web1 -blockdev \
        '{"driver":"iscsi","target":"iqn.2026-11.test:san","lun":'$lun'}'
    device=iscsi://127.0.0.1/iqn.2026-11.test:san/1
    expect "QEMU's own session to LUN $lun" "$( ((lun > 1)) || echo 'VM web1')"
done

# A real /proc, whose links tell readers from writers.
truncate -s 1M "$DIR/lun"
for mode in '<' '<>'; do
    eval "sleep 60 9$mode\"\$DIR/lun\" &"
    until [[ $(<"/proc/$!/comm") == sleep ]]; do :; done
    ln -s /proc "$ROOT/proc"
    device=$DIR/lun
    expect "a process that has it open with $mode" \
        "$([[ $mode == '<' ]] || echo "sleep \\(PID $!\\)")"
    kill $!
done

# ---- Proxmox VE --------------------------------------------------------------

topic='Proxmox'
# proxmox [LINE] - the storage san on the LUN, with one more line.
proxmox() {
    lvm_has "global_filter = [ $map ]"
    mapped dm-9 my--vg-vm--100--disk--0 LVM-x nbd1000
    put /etc/pve/storage.cfg "lvm: other\n\tvgname my\n\tbase nas:0.0.0.scsi-3600b
\nlvm: san\n\tvgname my-vg\n\t${1-shared 1}\n\niscsi: nas\n\tportal 192.0.2.9\n\tcontent none"
}
# converted [LUNS] - by detour-proxmox enable
converted() {
    proxmox "base detour-san:nas:0.0.1.scsi-$WWID\n\ndetour: detour-san\n\tdetour-luns ${1-vmstore}"
    put /usr/share/perl5/PVE/Storage/Custom/DetourPlugin.pm ""
}
hook='hookscript: local:snippets/detour-vm-hook'
converted
put /etc/pve/qemu-server/100.conf "scsi0: san:vm-100-disk-0,werror=stop"
put /etc/pve/lxc/200.conf 'rootfs: san:vm-200-disk-0,size=8G'
expect "with the plugin, guests need no hook" ""
converted
put /etc/pve/qemu-server/100.conf "scsi0: /dev/detour/vmstore,werror=stop"
expect "unless they use the device itself" '^warning: .*hook script: 100\.'
converted
rm -r "${ROOT:?}/usr"
expect "a node without the plugin" "^problem: .*lacks detour's plugin"
converted
sed -i 's/^iscsi: nas/iscsi: other-nas/' "$ROOT/etc/pve/storage.cfg"
expect "a former base that was removed" '^warning: .*san has lost its former base nas,'
converted
sed -i 's/san:nas:.*/san:none/' "$ROOT/etc/pve/storage.cfg"
expect "no former base" ""
for edit in 's/content none/content images/' '/content none/d' 's/^iscsi/nvmeof/; /content none/d'; do
    converted
    sed -i "$edit" "$ROOT/etc/pve/storage.cfg"
    expect "a former base that offers its LUNs: $edit" '^warning: .*nas has "Use LUNs directly"'
done
converted 'vmstore\n\tnodes n1,n2'
expect "a base on fewer nodes" '^problem: .*nodes that its base detour-san lacks'
converted 'vmstore\n\tnodes n1,n2'
sed -i '/vgname my-vg/a \\tnodes n2,n1' "$ROOT/etc/pve/storage.cfg"
expect "a base on the same nodes" ""
converted vmstore2
expect "a LUN that the plugin does not know" 'warning: .*detour-san does not list this LUN'
converted a,vmstore
expect "a listed LUN that was removed" '^problem: [^:]*detour-san lists LUN a,[^:]*$'
proxmox "base detour-san:none"
expect "a deleted section" '^problem: .*san has lost its base detour-san'
proxmox
put /etc/pve/qemu-server/100.conf "$hook\nscsi0: san:vm-100-disk-0,werror=stop"
put /etc/pve/qemu-server/101.conf 'scsi0: other:vm-101-disk-0\n[old]\nscsi0: san:x'
expect "hook scripts are still good" '^note: [^:]*$'
proxmox "base nas:0.0.1.scsi-$WWID"
expect "a base volume" '^warning: .*storage san has a base volume'
for volume in "0.0.1.scsi-$WWID" "0.0.1.dm-uuid-mpath-$WWID"; do
    device+=$'\n'wwid=$WWID
    put /etc/pve/storage.cfg "lvm: san\n\tvgname inactive\n\tbase nas:$volume"
    expect "the base ${volume%-*} identifies a storage" '^warning: .*san has a base volume'
done
proxmox
put /etc/pve/qemu-server/100.conf "virtio0: san:vm-100-disk-0,werror=stop\n[old]\n$hook"
put /etc/pve/lxc/200.conf 'rootfs: san:vm-200-disk-0,size=8G'
expect "guests without the hook" "warning: .*hook script: 100, 200\\.[^:]*\$"
converted
put /etc/pve/qemu-server/100.conf "$hook\nscsi0: /dev/detour/vmstore-part1,size=8G"
expect "a disk that passes errors on" '^warning: .*werror=stop: 100\.'
detour_device ublkb0
put /etc/pve/qemu-server/100.conf "$hook\nscsi0: /dev/detour/vmstore,size=8G"
expect "ublk needs no werror" ""

# firewall CLUSTER [HOST] - it is on, and the files go on so
firewall() {
    put /etc/pve/firewall/cluster.fw "[OPTIONS]\nenable: 1\n$1"
    put /etc/pve/local/host.fw "${2-}"
}
firewall '[RULES]\nIN SSH(ACCEPT)\n|IN ACCEPT -p tcp -dport 10810\nOUT ACCEPT
IN ACCEPT -p udp -dport 10810\nIN ACCEPT -p tcp -dport 1081,80:443 # not -dport 10810
[group unused]\nIN ACCEPT'
expect "a firewall without a rule for us" '^problem: .*firewall drops .* port 10810'
firewall "[RULES]\n$(grep -o 'IN ACCEPT .*' "$TOP/docs/proxmox.md")"
expect "the manual's rule" ""
firewall '[group peers]\nIN ACCEPT --proto tcp --dport 22,10810,10811' '[RULES]\nGROUP peers'
expect "a rule in a group" ""
firewall '' '[RULES]\nIN ACCEPT -source 192.0.2.0/24 -log nolog'
expect "a rule for all ports" ""
firewall 'policy_in: ACCEPT'
expect "a policy that accepts" ""
firewall '' '[OPTIONS]\nenable: 0'
expect "a firewall that is off on this node" ""
put /etc/pve/firewall/cluster.fw '[OPTIONS]\nenable: 0'
expect "or in the cluster" ""

# ---- before the set-up ---------------------------------------------------------

put /proc/sys/kernel/hung_task_panic 1
put /proc/sys/vm/dirty_ratio 60
put /etc/multipath.conf 'defaults {\nno_path_retry queue\n}'
mapped dm-7 vg-disk LVM-x dm-3
result=$("$BUILD/detourctl" --config "$DIR/conf" --sysroot "$ROOT" --json check --dry-run)
is "--dry-run tells faults from warnings, and leaves out what the set-up will change" \
    "$(jq -c '[.findings[] | select(.text | test("panic|dirty|no_path_retry|In use")) | [.name, .fault]]' <<<"$result")" \
    '[["dirty-ratio",null],["hung-task-panic",true]]'
is "it lists each LUN's array and users" "$(jq -c .luns <<<"$result")" \
    '[{"lun":"vmstore","array":"untested","aborts":"unknown","users":["volume vg-disk"]}]'

tap_end
