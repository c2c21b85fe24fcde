#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: root kernel-hosts sfdisk mke2fs
# One host's life with and without detour, as LVM, udev and libvirt see it.
#
# Goal: they show the same at every stage, and no shutdown loses a guest's write.
# LUN 1 has the host's volume group, in a libvirt pool that names its device.  LUN 2 is
# a guest's disk, with a volume group and a label, behind skip_kpartx.
# Timeline: a reboot; the packages and init; a reboot; the undo and the removal; a reboot.
# FROM_RELEASE=1 sets the host up with the last release first.  DRIVER=nbd tests that driver.

LAB_BACKEND=kernel KERNEL_UBLK=1 LAB_LUN_SIZE=128M PATIENCE_MS=${PATIENCE_MS:-180000}
MACHINE_SUITE=trixie
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
# shellcheck source=tests/lib/servers.sh
. "$LAB_LIB/servers.sh"
# shellcheck source=tests/lib/release.sh
. "$LAB_LIB/release.sh"
if [[ ! ${LAB_DIR-} ]]; then
    set_up machine_packages
    [[ ! ${FROM_RELEASE-} ]] || set_up release_old_packages
fi
SERVER_KIND=libvirt SERVER_ALSO=(libvirt-clients libvirt-daemon-driver-storage-logical)
servers_enter "$@"
# shellcheck source=tests/array/san.sh
. "$LAB_TOP/tests/array/san.sh"
LAB_HOSTS=(a)
LAB_LUN_CONFIG=$(printf '%s\n' probe_interval=2s {probe,io}_timeout=8s open_timeout=30s slow_factor=0 \
    "driver=${DRIVER:-ublk}")
VIRSH='virsh -q -c storage:///system' VOLUMES=8
UNITS=$(echo detour-{device,plugin}@{"$LAB_LUN",guest} detour-proxy)

server_software() { :; }
server_prepare() {
    local units=$2/etc/systemd/system
    ln -s /dev/null "$units/detour-check.timer" # saves CPU time
    sed -i 's/^defaults {/&\nskip_kpartx yes/' "$2/etc/multipath.conf"
    echo 'auth_unix_rw = "none"' >>"$2/etc/libvirt/libvirtd.conf"
    echo LIBVIRTD_ARGS= >"$2/etc/default/libvirtd"
    install -Dm 644 /dev/stdin "$units/libvirtd.service.d/lab.conf" <<END
[Service]
ExecStartPre=sh -c 'ls /dev/san | wc -l >/run/volumes-at-start'
# Plain multipath over iSCSI does not make libvirt wait.
ExecStartPre=-udevadm wait --timeout 60 /dev/san/v1
END
    ln -sf /dev/null "$units/libvirt-guests.service"
    cat >"$units/manager.service" <<'END'
[Unit]
After=network-online.target
[Service]
ExecStart=sh -c 'exec 3<>/dev/san/v1; until [ -e /run/stop ]; do sleep 1; done; \
    for i in $$(seq 20); do dd if=/run/data bs=4k oflag=direct status=none >&3; sleep 1; done'
ExecStop=sh -c 'touch /run/stop; tail --pid=$MAINPID -f /dev/null'
TimeoutStopSec=600
END
}

# step NAME LINE - one that the rest depends on.
step() {
    server a "$2" >>"$LAB_DIR/log/typed" 2>&1 || lab_failed "$1"
    pass "$1"
}

# init [ARGUMENTS] - prints the line that also runs what init prints.
init() {
    echo "detourctl init --yes $* >/run/init; cat /run/init
        sed -n '/^Run these/,\$s/^    //p' /run/init | sed /initramfs/d | sh -e"
}

# install_from DIRECTORY
install_from() {
    rm -f "$(server_root a)"/root/*.deb
    cp "$1"/{nbdkit-plugin-detour,detour-{tools,proxy,health}}_*.deb "$(server_root a)/root"
    step "the packages are installed" "dpkg --install /root/*.deb"
}

view() {
    server a "udevadm settle; pvs --noheadings -o pv_uuid,vg_name; lvs --noheadings -o lv_full_name,lv_active
        find /dev/san /dev/disk -type l | grep -E '/san/|uuid/|label/|lvm-pv|LVM-' | sort
        $VIRSH pool-list --all; $VIRSH vol-list san" 2>&1
}
looks_the_same() { is "$1, LVM, udev and libvirt show the same" "$(view)" "$plain"; }
is_on() { check "the volumes are on $1" server a "dmsetup deps -o devname san-v1 | grep $1"; }
findings() { server a "detourctl --json check" | jq -r '.findings[].name // empty' | grep -E 'guest|pool|lvm' | sort | xargs; }

# reboots WHEN - under a guest that writes 20 blocks while it stops.  v1 begins at 1 MiB.
reboots() {
    step "a guest runs" "yes '$1' | head -c 4096 >/run/data; systemctl start manager"
    check "$1, the shutdown ends" server_shutdown a 400
    check "and all the guest's writes are on the array" cmp -n 80K -i 1M:0 "$LAB_DIR/lun1" \
        <(for _ in {1..20}; do yes "$1" | head -c 4096; done)
    { power_on a && server_booted a && eventually server a "! pgrep -x lvm"; } || lab_failed "a does not boot"
}

truncate -s "$LAB_LUN_SIZE" "$LAB_DIR/lun2"
printf '%s\n' 'label: gpt' start=2048,size=16MiB size=8MiB,name=guest | sfdisk --quiet "$LAB_DIR/lun2"
mke2fs -qF -L guest -E offset=$((17 << 20)),nodiscard "$LAB_DIR/lun2" 8M >/dev/null
lab_up
{ server_booted a && eventually server_map a 1 && eventually server_map a 2; } || lab_failed "a does not boot"
for n in 1 2; do
    own[n]=/dev/disk/by-id/dm-uuid-$(server a "cat /sys/bus/scsi/devices/0:0:0:$n/block/*/holders/*/dm/uuid")
done
step "the guest is installed" "dmsetup create install --table '0 32768 linear ${own[2]} 2048'
    vgcreate guest /dev/mapper/install; lvcreate -an -Zn -L 4M -n root guest
    udevadm settle; dmsetup remove --retry install"
step "the host has a pool" "vgcreate san ${own[1]}; seq -f 'lvcreate -Zn -L 4M -n v%g san' $VOLUMES | lvm
    $VIRSH pool-define-as san logical --source-name san --source-dev /dev/mapper/$(server_map a 1) --target /dev/san
    $VIRSH pool-start san; $VIRSH pool-autostart san"
[[ ${FROM_RELEASE-} ]] || reboots "without detour"
plain=$(view)
is "all three show the host's volumes" "$(grep -c 'san/v[0-9]' <<<"$plain")" $((3 * VOLUMES))
is "and nothing of the guest" "$(grep guest <<<"$plain")" ""

[[ ${FROM_RELEASE-} ]] && packages=$RELEASE_PACKAGES/build/deb || packages=$BUILD/deb
install_from "$packages"
LAB_DEVICE["a"]=${own[1]}
machine_config a
printf '%s\n' '[lun guest]' "device = ${own[2]}" "$LAB_LUN_CONFIG" >>"$(server_root a)/etc/detour/detour.conf"
sed -i '/^reserve/d; /^\[lun /a reserve = never' "$(server_root a)/etc/detour/detour.conf"
step "detour is set up" "$(init); systemctl enable --now $UNITS
    udevadm wait --settle --timeout 120 /dev/detour/{$LAB_LUN,guest-part2}; $(init)"
[[ ! ${FROM_RELEASE-} ]] || install_from "$BUILD/deb"
is_on "${DRIVER:-ublk}"
is "check reports nothing about them" "$(findings)" ""
step "libvirt restarts" "systemctl restart libvirtd"
looks_the_same "after init"

reboots "with detour"
is_on "${DRIVER:-ublk}"
is "all were active before libvirt started" "$(server a 'cat /run/volumes-at-start')" $VOLUMES
looks_the_same "after a boot with detour"

step "detour is undone" "$(init --undo); systemctl disable --now $UNITS; systemctl restart libvirtd"
is_on mpath
looks_the_same "after the undo"
step "the packages are removed" "dpkg --purge nbdkit-plugin-detour detour-{tools,proxy,health}"
is "no setting or running unit is left" "$(server a "grep -rl detour /etc/{lvm/*.conf,udev,multipath*} ||
    systemctl list-units --no-legend --state=active 'detour-*'")" ""
reboots "after the removal"
looks_the_same "after a boot without the packages"
lab_end
