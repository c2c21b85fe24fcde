#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: root kernel-hosts
# A partitioned LUN with ublk and LVM, under the real units.
#
# Goal: the plugins are not root, the partitions exist, the LUN's own device is busy
# while it is in use, and a verifying guest on each host gets no error.
# Timeline: a starts with the last release and is upgraded; b starts with this code.
# Each loses its plugin and its paths.  LUN and partition grow.  b's volume goes back.

LAB_BACKEND=kernel KERNEL_UBLK=1 LAB_LUN_SIZE=64M PATIENCE_MS=${PATIENCE_MS:-180000}
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
# shellcheck source=tests/lib/servers.sh
. "$LAB_LIB/servers.sh"
# shellcheck source=tests/lib/release.sh
. "$LAB_LIB/release.sh"
release_needed
servers_enter "$@"
# shellcheck source=tests/array/san.sh
. "$LAB_TOP/tests/array/san.sh"
LAB_HOSTS=(a b) LAB_REGION=2
LAB_LUN_CONFIG+=$(printf '\n%s' {probe,standby}_interval=2s {probe,io,link}_timeout=8s open_timeout=30s slow_factor=0 driver=ublk)
DEVICE=/dev/detour/$LAB_LUN
RESTART_DEVICE="systemctl restart --job-mode=ignore-requirements detour-device@$LAB_LUN"

server_prepare() {
    server_unprivileged "$2"
    ln -s /dev/null "$2/etc/systemd/system/detour-check.timer" # saves CPU time
    cp "$(command -v sfdisk)" "$2/usr/sbin"
    cp /usr/lib/*/lib{fdisk,readline}.so.? "$2/usr/lib"
}

# init HOST [ARGUMENT] - with the commands that it prints for LVM.
init() {
    server "$1" "detourctl init --yes ${2-} >/run/init; grep -E '^    (udevadm|vgchange|lvm)' /run/init | sh -e"
}

# is_busy HOST SUFFIX, is_free HOST SUFFIX - of the multipath device.  wipefs would erase nothing.
is_free() { in_host "$1" wipefs --all --no-act "${LAB_DEVICE[$1]}$2"; }
is_busy() { [[ $(is_free "$@" 2>&1) == *busy* ]]; }

# partitions_are HOST SECTORS...
partitions_are() { [[ $(server "$1" "blockdev --getsz $DEVICE-part*" | xargs) == "${*:2}" ]]; }

guest_start() {
    server "$1" "lvchange -ay san/$1; systemd-run --quiet --unit guest --service-type forking \
        qemu-nbd --fork --persistent --shared=8 --cache=none -f raw -k /run/guest.sock /dev/san/$1" ||
        lab_failed "no guest on $1"
    "$AGENT" forward "$(socket "$1")" "$(kernel_agent "$1")" /run/guest.sock &
    eventually test -S "$(socket "$1")"
    load_start "$1" --depth 2 --rate 5
}

lab_up
printf '%s\n' 'label: gpt' size=8MiB size=40MiB | sfdisk --quiet "$LAB_DIR/lun1"
for h in a b; do
    { server_booted $h && eventually server_map $h 1; } || lab_failed "$h does not boot"
    LAB_DEVICE[$h]=/dev/disk/by-id/wwn-0x$(server $h 'cut -c5- /sys/bus/scsi/devices/0:0:0:1/wwid')
    server $h "blockdev --flushbufs ${LAB_DEVICE[$h]}; kpartx -asp -part /dev/mapper/$(server_map $h 1)"
    machine_config $h
    server_forward $h
done
check "a volume group is active on a partition" server b "vgcreate san ${LAB_DEVICE[b]}-part2
    lvcreate -L 8M -n a san; lvcreate -L 8M -n b san"
check "a gets the last release" server_install a "$RELEASE_TREE" build
for h in a b; do
    check "$h starts" server $h "systemctl start detour-proxy detour-device@$LAB_LUN"
    check "its device has the partitions" eventually partitions_are $h 16384 81920
    check "LVM moves to it" init $h
done
((TAP_FAILED == 0)) || lab_failed "the cluster does not start"
check "the LUN is reserved" eventually server b "detourctl reserve $LAB_LUN"
for h in a b; do guest_start $h; done

check "a is upgraded" server_install a "$LAB_TOP" "$BUILD"
check "its plugin restarts under the old detour-device" server a "systemctl restart detour-plugin@$LAB_LUN"
expect_io a
check "both restart" server a "$RESTART_DEVICE; systemctl restart detour-plugin@$LAB_LUN"
expect_io a

for h in a b; do
    check "$h's plugin is killed" server $h "systemctl kill --signal KILL detour-plugin@$LAB_LUN"
    expect_io $h
    expect_route $h local
    check "a peer stands by" eventually peers_serve $h
    black_hole $h
    expect_route $h 'redirected *'
    expect_io $h
    heal_paths $h
    expect_route $h local
    eventually paths_are $h 'good good'
    check "the physical volume's own device is busy" eventually is_busy $h -part2
done

check "an unused partition is not" is_free b -part1
check "a file system is mounted" server b "mke2fs -q $DEVICE-part1; mount $DEVICE-part1 /mnt"
check "then it is" eventually is_busy b -part1
check "detour-device restarts" server b "$RESTART_DEVICE"
check "it logs that the device stays" eventually logged kernel-b 'is in use and was not removed'
is "and does not advise its removal" "$(grep -ac 'not removed.*--end' "$LAB_DIR/log/kernel-b")" 0
check "it is busy again" eventually is_busy b -part1
server b "umount /mnt"
check "until it is unmounted" eventually is_free b -part1
check "zeroes and trims work" server b "blkdiscard -fz $DEVICE-part1; blkdiscard -f $DEVICE-part1"
check "and reach the LUN" cmp -n 8M -i 1M:0 "$LAB_DIR/lun1" /dev/zero

server b "sfdisk --quiet --no-reread --no-tell-kernel --delete $DEVICE 1" >&2
check "a deleted partition disappears" eventually partitions_are b 81920
server b "echo 2048,4MiB | sfdisk --quiet --no-reread --no-tell-kernel -N 1 $DEVICE" >&2
check "a new one appears" eventually partitions_are b 8192 81920

# grow_step HOST PROMPT - those commands of the manual.
grow_step() {
    server "$1" "$(sed -n "/^#* Grow a partition/,/^## /s/^ *$2# //p" "$LAB_TOP"/docs/*.md |
        sed "s|mapper/vmstore|mapper/$(server_map "$1" 1)|; s/vmstore/$LAB_LUN/g")"
}

if dpkg --compare-versions "$(in_host a uname -r)" ge 6.16; then
    truncate -s 128M "$LAB_DIR/lun1" && array grow 1
    check "the LUN grows" server a "detourctl grow $LAB_LUN | grep '128 MiB on all hosts'"
fi
server b "udevadm settle; partx --show $DEVICE" >/dev/null # caches the old table
check "a enlarges the partition" grow_step a h1
sectors=$(partx --raw --noheadings --output SECTORS --nr 2 "$LAB_DIR/lun1")
at_most "up to the end" $(($(stat -c %s "$LAB_DIR/lun1") / 2 ** 20 - 9 - sectors / 2048)) 1 MiB
for h in a b; do
    check "$h reads the new table" grow_step $h host
    is "and has the new size" "$(server $h "blockdev --getsz {$DEVICE,${LAB_DEVICE[$h]}}-part2" | xargs)" "$sectors $sectors"
done
check "a fills the new space" server a "pvresize $DEVICE-part2; lvcreate -l 100%FREE -n new san"
check "b can use it" server b "lvchange -ay san/new"

for h in a b; do
    is "no holder of a connection on $h has privileges" "$(server_holders $h)" \
        "$(printf '%s detour none\n' detour-{plugin@$LAB_LUN,proxy})"
done
check "b's volumes go back while they are in use" init b --undo
check "detour's claim ends" eventually server b "! dmsetup ls | grep detour"
for h in a b; do
    expect_io $h
    expect_no_error $h
done
lab_end
