# SPDX-License-Identifier: BSD-3-Clause
# detourctl init moves an LVM volume from dm-multipath onto detour, and back.
# shellcheck shell=bash
#
# Goal: verifying writers on the volume see no error and no mismatch meanwhile, nor
# when all paths fail in between.  Once with Proxmox VE's default filter, and once
# with a devices file.

# shellcheck source=tests/lab/inside/guest.sh
. "$(dirname "$0")/guest.sh"
lab_enter "$@"
LAB_LUN=vmstore # init looks for the device with the name of the LUN
# shellcheck source=tests/lab/inside/disk.sh
. "$(dirname "$0")/disk.sh"

leave_volume() {
    heal_everything
    dmsetup remove --force vg-vms 2>/dev/null
    rm -rf /etc/lvm /etc/multipath/conf.d
    device_leave
}

detourctl_a() {
    "$BUILD/detourctl" --config "$LAB_DIR/a/detour.conf" "$@"
}

# init [OPTION] - and the commands that it prints.
init() {
    detourctl_a init --yes "$@" >"$LAB_DIR/log/init" &&
        sed -n '/^Run these commands next/,$s/^    //p' "$LAB_DIR/log/init" | sh -e
}

# expect_volume_on DEVICE
expect_volume_on() {
    local volume
    volume=$(readlink -f /dev/vg/vms)
    is "the volume is on $1" "/dev/$(ls "/sys/class/block/${volume##*/}/slaves")" \
        "$(readlink -f "$1")"
    expect_writers "on $1"
}

findings() {
    detourctl_a check | grep -oE 'LVM (finds|has|settings)|without detour by volume vg-vms' | xargs
}

# there_and_back NAME
there_and_back() {
    local before
    before=$(cat /etc/lvm/lvm*.conf)
    is "$1: check reports the bypass" "$(findings)" "LVM finds without detour by volume vg-vms"
    check "$1: init" init
    expect_volume_on "$DEVICE"
    is "$1: check reports nothing" "$(findings)" ""
    is "$1: a second run changes nothing" "$(detourctl_a init)" "Nothing to change."
    cut_paths a
    expect_route a "redirected *" 20000
    expect_writers "redirected"
    heal_paths a
    expect_route a local 60000
    check "$1: init --undo" init --undo
    expect_volume_on "$DIRECT"
    is "$1: the settings are as before" "$(cat /etc/lvm/lvm*.conf)" "$before"
}

lab_up
trap leave_volume EXIT
DIRECT=$(host_device a)
mkdir -p /etc/lvm /run/lock/lvm
ln -sf lvm /sbin/vgchange
load_modules nbd # and ext4
# The last pattern hides the other hosts' paths, which this guest has too.
cat >/etc/lvm/lvm.conf <<END
devices {
    global_filter=["r|/dev/zd.*|","r|/dev/rbd.*|","r|/dev/nbd.*|",
                   "r#^/dev/(sd|loop)|^$(host_device b)#"]
}
END
start_hosts

# An administrator or a playbook that is interrupted leaves the commands out.
reminded() {
    detourctl_a init --yes "$@" >/dev/null && detourctl_a init "$@" | grep 'multipathd reconfigure'
}
mkdir -p /etc/multipath/conf.d
printf 'overrides {\n no_path_retry queue\n}\n' >/etc/multipath/conf.d/queue.conf
multipathd reconfigure >/dev/null
check "a second init still asks to reconfigure multipathd" within 20000 reminded
check "and so does check" grep 'Run multipathd reconfigure' <(detourctl_a check)
check "init again" init
check "a second --undo asks too" within 20000 reminded --undo
rm /etc/multipath/conf.d/queue.conf
multipathd reconfigure >/dev/null

check "a volume group on the multipath device" lvm vgcreate -q -y vg "$DIRECT"
check "a volume" lvm lvcreate -q -y -L 64M -n vms vg
mounted /dev/vg/vms
writers_start
device_up
udevadm settle
there_and_back "Proxmox VE's filter"

echo 'devices { use_devicesfile = 1 search_for_devnames = "all" }' >/etc/lvm/lvm.conf
mkdir -p /etc/lvm/devices && touch /etc/lvm/devices/system.devices
check "a devices file" lvm lvmdevices --adddev "$DIRECT"
there_and_back "devices file"

writers_end
check "unmounted" umount "$MNT"
check "fsck finds nothing" e2fsck -fn /dev/vg/vms
check "deactivated" lvm vgchange -q -an vg
lab_kill device-vmstore TERM
lab_end
