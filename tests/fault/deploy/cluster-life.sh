#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: root kernel-hosts
# The tasks of docs/operations.md, on hosts with systemd, dm-multipath and LVM.
#
# Goal: a verifying guest gets no error when its host loses its paths after each task,
# or while the whole cluster shuts down.  That shutdown ends.
# Timeline: a and b have a volume group on the LUN "disk" (nbd).  The LUN "data" (ublk)
# extends it.  Both grow.  c joins.  All shut down while c is redirected, and a boots.

LAB_BACKEND=kernel KERNEL_UBLK=1 LAB_LUN_SIZE=64M PATIENCE_MS=180000
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
# shellcheck source=tests/lib/servers.sh
. "$LAB_LIB/servers.sh"
servers_enter "$@"
# shellcheck source=tests/array/san.sh
. "$LAB_TOP/tests/array/san.sh"
LAB_HOSTS=(a b) LAB_REGION=2
# A host has one slow processor, which systemd and LVM keep busy for seconds.
LAB_LUN_CONFIG+=$(printf '\n%s' {probe,standby}_interval=2s {probe,io,link}_timeout=5s open_timeout=20s slow_factor=0)

# The guest is QEMU's block layer on a volume, in the unit that stops libvirt's VMs.
# Like an operating system, it takes its time to stop.
server_prepare() {
    cat >"$2/etc/systemd/system/libvirt-guests.service" <<'END'
[Service]
Type=forking
ExecStart=qemu-nbd --fork --persistent --shared=8 --cache=none -f raw -k /run/guest.nbd /run/volume
ExecStop=sh -c 'while [ -e /run/busy ]; do sleep 2; done'
TimeoutStopSec=infinity
END
}

# typed HOST LINE - a step that the rest depends on.
typed() {
    local said
    said=$(server "$@" 2>&1) || lab_failed "$1# $2"$'\n'"$said"
}

# on_both FUNCTION - for a and b, side by side.
on_both() {
    local other
    "$1" a &
    other=$!
    "$1" b
    wait $other || exit 1
}

# init HOST [ARGUMENT...] - with the commands that it prints.
init() {
    typed "$1" "detourctl init --yes ${*:2} >/run/init; sed -n '/^The changes\|^Nothing/,\$s/^    //p' /run/init | sh -e"
}

host_argument() { echo "$1=$(address "$1" net1),$(address "$1" net2)"; }
units() { echo "detour-plugin@$1 detour-device@$1"; }

# settings HOST DRIVER - of the LUN that init has just added.
settings() {
    typed "$1" "sed -i 's/^driver = auto/driver = $2\n${LAB_LUN_CONFIG//$'\n'/\\n}/' /etc/detour/detour.conf"
}

# device HOST NUMBER - the multipath device of that LUN.
device() {
    server "$1" "cat /sys/bus/scsi/devices/*:$2/block/*/holders/*/dm/uuid" |
        sed -n '1s|^|/dev/disk/by-id/dm-uuid-|p'
}

new_host() {
    server_booted "$1" || lab_failed "$1 does not boot"
    machine_config "$1" && rm "$(server_root "$1")/etc/detour/detour.conf"
    mkdir -p "$LAB_RUN/$1"
    "$AGENT" forward "$(socket "$1")" "$(kernel_agent "$1")" /run/guest.nbd &
    for lun in disk data; do LAB_LUN=$lun server_forward "$1"; done
}

# each_lun CONDITION...
each_lun() {
    for lun in "${LUNS[@]}"; do LAB_LUN=$lun "$@" || return; done
}

is_ready() {
    route_is "$1" local && peers_serve "$1" &&
        [[ $(status "plugin-$1-vm" lun_status.reservation.state) == reserved ]]
}

# guest_start HOST VOLUME, guest_stop HOST
guest_start() {
    typed "$1" "lvchange -ay san/$2; ln -sf /dev/san/$2 /run/volume; systemctl start libvirt-guests"
}
guest_stop() { typed "$1" "systemctl stop libvirt-guests; vgchange -an san"; }

# loses_paths HOST VOLUME - with a guest on that volume.
loses_paths() {
    guest_start "$@"
    eventually each_lun is_ready "$1" || lab_failed "$1 is not ready for a failover"
    rm -f "$LAB_DIR/load-$1.state"
    load_start "$1" --depth 2 --rate 20
    black_hole "$1"
    check "$1 is redirected" eventually each_lun route_is "$1" 'redirected *'
    expect_io "$1"
}

# reads_back WRITER VOLUME - on a.
reads_back() {
    guest_start a "$2"
    check "a reads what $1 wrote to the volume $2" load_check "$1" a
    guest_stop a
}

# survives VOLUME - b loses its paths and gets them back.
survives() {
    loses_paths b "$1"
    heal_paths b
    check "b fails back" eventually each_lun route_is b local
    expect_no_error b
    guest_stop b
    reads_back b "$1"
    eventually each_lun paths_are b 'good good'
}

set_up_host() {
    init "$1" "$(host_argument a) $(host_argument b) disk=$(device "$1" 1)"
    settings "$1" nbd
    typed "$1" "systemctl enable --now detour-proxy detour-health $(units disk)"
    init "$1"
}

add_lun() {
    init "$1" "data=$(device "$1" 2)"
    settings "$1" ublk
    typed "$1" "systemctl reload detour-proxy detour-health; systemctl enable --now $(units data)"
    init "$1"
}

add_peer() {
    init "$1" "$(host_argument c)"
    typed "$1" "systemctl reload detour-proxy detour-health 'detour-plugin@*' 'detour-vhost@*'"
}

lab_up
LUNS=(disk)
for h in a b; do new_host $h; done
on_both set_up_host
typed a "vgcreate san /dev/detour/disk; lvcreate -n first -L 8M san"

diag "add a LUN, and extend the group"
LUNS+=(data)
on_both add_lun
typed a "vgextend san /dev/detour/data; lvcreate -n added -L 8M san /dev/detour/data"
on_both init
is "the LUNs have one driver each" "$(server b 'readlink /dev/detour/{disk,data}' | tr -dc 'a-z\n')" $'nbd\nublkb'
survives added

diag "grow both LUNs"
truncate -s 128M "$LAB_DIR"/lun[12]
{ array grow 1 && array grow 2; } >/dev/null
kernel_boot c
guest_start b added
load_start b --depth 2 --rate 20
check "nbd grows in one step" server a "detourctl grow disk | grep '128 MiB on all hosts'"
if dpkg --compare-versions "$(in_host a uname -r)" lt 6.16; then
    check_fails "an old ublk driver is named" 'b: .*driver cannot resize' server a "detourctl grow data --wait 30s"
    expect_no_error b
    guest_stop b
    for h in a b; do typed $h "vgchange -an san; systemctl restart detour-device@data"; done
fi
check "ublk grows" server a "detourctl grow data | grep '128 MiB on all hosts'"
! running load-b || expect_no_error b
guest_stop b
typed a "pvresize /dev/detour/{disk,data}; lvcreate -n grown -L 8M -i 2 san /dev/detour/{disk,data}:30"
survives grown

diag "add a host"
pki issue c "$(address c net1)" "$(address c net2)"
on_both add_peer
kernel_wait c
new_host c
cp "$(server_root a)/etc/detour/detour.conf" "$(server_root c)/etc/detour"
init c
typed c "systemctl enable --now detour-proxy detour-health $(units disk) $(units data)"
init c
guest_start b first
rm "$LAB_DIR/load-b.state"
load_start b --depth 2 --rate 20
loses_paths c grown

diag "shut all hosts down"
check "c takes VMs" server c "detourctl can-host"
for h in b c; do typed $h "touch /run/busy"; done
for h in a b c; do typed $h "systemctl poweroff --no-block"; done
check "a hands c over, and powers off" eventually gone kernel-a
check_fails "c takes no more VMs" 'through b, which is shutting down' server c "detourctl can-host"
lab_signal array STOP
check_fails "a pause of the array removes no device" '' within 25000 grep 'removed by force' "$LAB_DIR"/log/kernel-[bc]
lab_signal array CONT
expect_io b
expect_io c
expect_no_error b
typed b "rm /run/busy"
check "b waits for c" eventually logged kernel-b 'waiting up to 300 s: .* of c '
expect_io c
expect_no_error c
typed c "rm /run/busy"
check "c powers off" eventually gone kernel-c
check "b powers off" eventually gone kernel-b
is "no unit of detour has timed out, and no write was discarded" \
    "$(grep -ahE 'detour-.*service: .*timed out|ordering cycle|cache are lost' "$LAB_DIR"/log/kernel-?)" ""

power_off a 2>/dev/null
{ power_on a && server_booted a; } || lab_failed "a does not boot again"
reads_back b first
reads_back c grown
lab_end
