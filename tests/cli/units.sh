#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: quick
# The systemd units, as they are installed.
set -u

cd "$(dirname "$0")/../.." || exit 1
. tests/lib/tap.sh
. tests/lib/sanitizer.sh

dir=$(mktemp -d "${TMPDIR:-/tmp}/units.XXXXXX") || exit 1
trap 'rm -rf "$dir"' EXIT
root=$dir/root
SELINUX=0 deploy/install-units "$root" /usr || exit 1
units=$root/usr/lib/systemd/system

# without LINE - the units that have no such line; those that run once are left out
without() {
    (cd "$units" && grep -Lx -- "$1" detour-*.service | grep -vE 'detour-(down|hold|check)')
}

is "each is started again for as long as it takes" \
    "$(without 'Restart=always'; without 'StartLimitIntervalSec=0')" ""

is "no unit gives a LUN to a group that users belong to" \
    "$(cd "$units" && grep -E '^(Supplementary)?Groups?=' detour-*.service)" "detour-health.service:Group=detour"

is "needrestart leaves alone each unit whose restart VMs or mounts would notice" \
    "$(basename -a "$units"/detour-*.service |
        perl -ne 'BEGIN { do(shift @ARGV) } for $re (keys %{$nrconf{override_rc}}) { print if /$re/ }' \
            ./debian/needrestart.conf | xargs)" \
    "detour-device@.service detour-keeper@.service detour-plugin@.service detour-vhost@.service"
is "a vhost-user disk starts its keeper first, and does not restart it" \
    "$(grep -hE '^[A-Za-z]+=detour-(keeper|vhost)' "$units"/detour-{keeper,vhost}@.service | xargs)" \
    "Wants=detour-keeper@%i.service After=detour-keeper@%i.service"
is "the daemons count as started only once they serve" \
    "$(without Type=notify | grep -v @)" ""

is "libvirtd does not wait for the network, behind the plugin" \
    "$(grep -l '^[^#]*network-online' "$units"/detour-plugin@*)" ""

SELINUX=1 deploy/install-units "$dir/selinux" /usr || exit 1
is "with SELinux, systemd does not execute nbdkit itself, which nbdkit-selinux forbids" \
    "$(grep -hoE '^Exec[A-Za-z]*=(env )?[^ ]*nbdkit' "$dir"/selinux/usr/lib/systemd/system/*.service |
        sort -u)" "ExecStart=env nbdkit"
is "without it, the plugin's command is that of earlier releases" \
    "$(grep ^ExecStart= "$units/detour-plugin@.service")" \
    "ExecStart=nbdkit --foreground --unix /run/detour/%i.nbd detour lun=%i"

# ---- the folders that they share ---------------------------------------------

# systemd.exec(5): when the owner of such a folder is not the unit's user and
# group, all that is in it is given to them.
is "no unit takes the others' sockets for its group" \
    "$(grep -El '^(Runtime|State)Directory=(.* )?detour( |/|$)' "$units"/*.service)" ""
is "those that write there make the folders" \
    "$(without 'ExecStartPre=-+systemd-tmpfiles --create detour.conf')" \
    "detour-health.service"

make_folders() {
    systemd-tmpfiles --root="$root" --create detour.conf
}
modes() {
    (cd "$root" && stat -c '%a %g %n' run/detour run/detour/* var/lib/detour)
}
if [[ $(id -u) = 0 ]] && command -v systemd-tmpfiles >/dev/null; then
    make_folders 2>/dev/null
    check "the folders are made without the user" test -d "$root/run/detour" -a -d "$root/var/lib/detour"
    systemd-sysusers --root="$root" 2>/dev/null
    check "and with it" make_folders
    is "who then owns them" "$(stat -c %u "$root"/{run,var/lib}/detour | uniq)" \
        "$(awk -F: '$1 == "detour" { print $3 }' "$root/etc/passwd")"
    touch "$root/run/detour/vms.nbd" "$root/run/detour/proxy.sock"
    chmod 660 "$root"/run/detour/*
    chgrp 7 "$root/run/detour/vms.nbd"
    chgrp 8 "$root/run/detour/proxy.sock"
    check "and made again, by the next unit that starts" make_folders
    is "each socket keeps its group" "$(modes)" "755 0 run/detour
660 8 run/detour/proxy.sock
660 7 run/detour/vms.nbd
700 0 var/lib/detour"
fi

# ---- the VMs' socket ----------------------------------------------------------

# after_start PID - what the plugin's unit runs then, on a socket here
after_start() {
    local command
    command=$(sed -n "s|/run/detour/%i|$dir/vms|g; s/^ExecStartPost=//p" \
        "$units/detour-plugin@.service")
    MAINPID=$1 timeout 20 bash -c "$command"
}
LAB_DIR=$dir sanitizer_wrap
truncate -s 1M "$dir/disk"
sed "s|/tmp/detour-try|$dir|" deploy/examples/try.conf >"$dir/conf"
DETOUR_SOCKET=$dir/vms.fast "${LAB_WRAP[@]}" nbdkit --foreground --unix "$dir/vms.nbd" \
    "${BUILD:-build}/nbdkit-detour-plugin.so" "config=$dir/conf" lun=disk 2>"$dir/log" &
nbdkit=$!
check "the unit waits for the socket" after_start "$nbdkit"
is "its group may connect, and nobody else" "$(stat -c %a "$dir/vms.nbd")" 660
kill "$nbdkit"
wait "$nbdkit"
rm -f "$dir/vms.nbd"
check_fails "but not for an nbdkit that has died" '' after_start "$nbdkit"

# ---- the block device ---------------------------------------------------------

# after_device PID - what the device's unit runs then, with a file for the device
after_device() {
    local command
    command=$(sed -n "s|/dev/detour/%i|$dir/device|; s|^ExecStartPost=-|$root|p" \
        "$units/detour-device@.service")
    MAINPID=$1 timeout 20 bash -c "$command"
}
{ sleep 0.3 && touch "$dir/device"; } &
check "the unit waits for the device" after_device $$
check "which is there" test -e "$dir/device"
rm -f "$dir/device"
check "but not for a detour-device that has died" after_device "$nbdkit"

is "a shutdown tells each detour-device" "$(grep -h '^Wants' "$units"/shutdown.target.d/*)" \
    Wants=detour-down.service
check "and spares the command that removes its device" \
    grep -q '^ExecStart=.* --kill-who=main ' "$units/detour-down.service"
check "LVM volumes are deactivated before their device goes" \
    grep -qx 'Before=blk-availability.service' "$units/detour-device@.service"

for unit in libvirt-guests pacemaker pve-guests pve-ha-lrm; do
    check "the proxy stops after $unit" grep -q "^Before=.*\b$unit.service" "$units/detour-proxy.service"
done
is "every front end and the proxy start detour-hold" "$(without Wants=detour-hold.service | xargs)" \
    "detour-health.service detour-keeper@.service"
is "and stop after it; the keeper stops after its plugin" "$(without Before=detour-hold.service)" \
    detour-keeper@.service

# ---- the commands of docs/libvirt.md, "Go back without Ansible" ---------------

enabled() {
    (cd "$root" && find etc/systemd -name 'detour-*' -printf '%f ')
}
if command -v systemctl >/dev/null; then
    systemctl --root="$root" --quiet enable detour-{proxy,health} \
        detour-plugin@{vms,vm7}
    is "all are enabled" "$(enabled | wc -w)" 4
    sed -En 's/^(   |host#) systemctl disable //p' docs/libvirt.md |
        sed 's/#.*//; s/--now//' |
        xargs -L1 systemctl --root="$root" --quiet disable
    is "none is once a host has left" "$(enabled)" ""
fi

# ---- systemd's own opinion ---------------------------------------------------

verify() {
    sed -i -E 's,^(ExecStart|ExecReload|ExecStop)=-?/usr/(sbin|libexec)/.*,\1=true,' "$units"/*.service # not here yet
    systemd-analyze --man=no verify "$units"/detour-* 2>&1 | grep detour
}
# Closing an iSCSI connection needs CAP_NET_ADMIN, which costs 0.2.
exposed() {
    local unit most
    for unit in "$units"/detour-*.service debian/*notify.service; do
        [[ $unit =~ detour-(proxy|plugin@|vhost@)\.service ]] && most=33 || most=31
        systemd-analyze security --offline=yes "--threshold=$most" "$unit" >/dev/null 2>&1 ||
            echo "${unit##*/}"
    done
}
if command -v systemd-analyze >/dev/null; then
    is "systemd finds no mistake in them" "$(verify)" ""
    systemd-analyze --help | grep -q -- --offline &&
        is "none is more exposed than 3.1 of 10, or 3.3 with a helper" "$(exposed)" ""
fi

tap_end
