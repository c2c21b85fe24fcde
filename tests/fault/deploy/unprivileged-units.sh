#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: root kernel-hosts
# The real units, on hosts with systemd and dm-multipath.
#
# Goal: whatever holds a peer's or a VM's connection is not root and has no capability.
# VMs get no error.
# Timeline: a is upgraded from the last release, and fails over while its plugin is
# still old.  Its helpers are killed, and the LUN grows.  a is rolled back, and fails
# over while its plugins are still new.

LAB_BACKEND=kernel KERNEL_UBLK=1 LAB_LUN_SIZE=64M PATIENCE_MS=180000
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
LAB_HOSTS=(a b)
LAB_LUN_CONFIG+=$(printf '\n%s' {probe,standby}_interval=2s {probe,io,link}_timeout=5s open_timeout=20s slow_factor=0)
DEVICE=/dev/detour/$LAB_LUN VHOST='nbd+unix:///?socket=/run/vm.nbd'

server_prepare() {
    server_unprivileged "$2"
    install -D /dev/stdin "$2/etc/detour/vhost/vm.conf" <<<"lun = $LAB_LUN"
    cp "$BUILD/tests/vhost/nbdkit-vhost-plugin.so" "$2/opt/vm.so"
}

# works DISK... - a new pattern is written to each, and read back.
works() {
    local pattern=$((RANDOM % 255 + 1)) disk
    for disk; do
        in_host a timeout 180 qemu-io -f raw -t none -c "write -P $pattern 1M 64k" \
            -c "read -P $pattern 1M 64k" "$disk" || return
    done
}

# fails_over WHAT DISK...
fails_over() {
    expect_route a local
    peers_stand_by a b
    black_hole a
    check "$1 fails over" works "${@:2}"
    heal_paths a
    expect_route a local
    check "and a's proxy registers again" eventually proxy_is a serving
}

# writable UNIT [root] - those of FORBIDDEN that open with its user, groups and mounts.
FORBIDDEN="/dev/sda /dev/other /dev/mapper/control /run/systemd/system/new /var/lib/systemd/new"
writable() {
    # shellcheck disable=SC2016 # the host's shell expands it
    in_host a bash -ec 'pid=$(systemctl show --value -p MainPID "$0")
        read -r uid gid groups < <(ps -o uid=,gid=,supgid= "$pid")
        [ "$1" ] || as="setpriv --reuid=$uid --regid=$gid --groups=${groups/-/$gid}"
        nsenter --mount --target "$pid" $as bash -c "for f in $2; do
            ! true 2>/dev/null >>\$f || echo -n \$f\ ; done; echo tried"' "$1" "${2-}" "$FORBIDDEN"
}

is_reserved() { [[ $(array keys) == *holds* ]]; }

kill_helper() {
    server a "pid=\$(systemctl show --value -p MainPID $1); kill -KILL \$(pgrep --parent \$pid)
        timeout 60 tail --pid=\$pid -f /dev/null"
}

lab_up
for h in a b; do
    { server_booted $h && eventually server_map $h 1; } || lab_failed "$h does not boot"
    LAB_DEVICE[$h]=/dev/mapper/$(server_map $h 1)
    machine_config $h
    server_forward $h
done
sed -i '/^fence/a driver = ublk' "$(server_root b)/etc/detour/detour.conf"
check "b starts" server b "systemctl start detour-proxy detour-device@$LAB_LUN"
check "a gets the last release" server_install a "$RELEASE_TREE" build
check "and starts" server a "systemctl start detour-device@$LAB_LUN"
((TAP_FAILED == 0)) || lab_failed "the cluster does not start"
check "the LUN is reserved" eventually is_reserved

check "a is upgraded" server_install a "$LAB_TOP" "$BUILD"
fails_over "its old plugin" "$DEVICE"
check "the new plugins start" server a "mkdir -p /etc/systemd/system/detour-vhost@vm.service.d
    printf '[Service]\\nGroup=kvm\\n' >/etc/systemd/system/detour-vhost@vm.service.d/group.conf
    systemctl daemon-reload
    systemctl restart detour-plugin@$LAB_LUN detour-vhost@vm
    systemd-run --quiet --unit vm --uid nobody --gid kvm -p RuntimeDirectory=vm \
        nbdkit -f -U /run/vm/nbd /opt/vm.so vhost=/run/detour/vm.vhost"
check "a VM connects" eventually server a "systemd-run --quiet --service-type forking \
    qemu-nbd --fork --persistent -f raw -k /run/vm.nbd 'nbd+unix:///?socket=/run/vm/nbd'"
check "and is served" works "$DEVICE" "$VHOST"
peers_stand_by b a
is "no holder of a connection has privileges" "$(server_holders a)" \
    "$(printf '%s detour none\n' detour-{keeper@vm,plugin@$LAB_LUN,proxy,vhost@vm})"
is "nor with ublk" "$(server_holders b | xargs)" "detour-plugin@$LAB_LUN detour none detour-proxy detour none"
check "whose device has its name" in_host b test -b "$DEVICE"
is "only the socket that was granted has a group" \
    "$(server a "cd /run/detour; stat -c %G:%a $LAB_LUN.{nbd,fast} vm.vhost{,-nbd} proxy.sock" | xargs)" \
    "root:660 root:660 kvm:660 kvm:755 detour:660"

# Another LUN, with the group that libvirt gives to a VM's disk.
server a "cp -aL /dev/mapper/$(server_map a 2) /dev/other; chgrp kvm /dev/other"
for unit in detour-{proxy,plugin@$LAB_LUN,vhost@vm,keeper@vm}; do
    is "$unit can write to no disk, and not to systemd's directories" "$(writable "$unit")" tried
done
is "root could" "$(writable detour-proxy root)" "$FORBIDDEN tried"

for unit in detour-{proxy,vhost@vm}; do
    check "$unit exits with its helper" kill_helper "$unit"
done
check "the VM goes on" works "$VHOST"
check "on the connection that the keeper held" logged kernel-a "holding the VM's connection"
check "the proxy reloads" server a "sed -i '/^fence/a connections = 1' /etc/detour/detour.conf
    systemctl start detour-proxy; systemctl reload detour-proxy"
check "and serves" eventually proxy_is a serving
truncate -s 80M "$LAB_DIR/lun1" && array grow 1
server b "systemctl stop detour-device@$LAB_LUN" # this kernel's ublk cannot grow
check "the helpers rescan a grown LUN" server a "detourctl grow $LAB_LUN"
server a "sed -i 's/no_path_retry fail/no_path_retry queue/' /etc/multipath.conf; multipathd reconfigure" >&2
check "the multipath device queues" eventually logged kernel-a 'queues I/O when all paths'
fails_over "the upgraded host" "$DEVICE" "$VHOST"
black_hole a # a failover can end before Linux has given the paths up
check "a helper has had multipathd stop queueing" eventually logged kernel-a 'disabled queueing on'
heal_paths a

check "a is rolled back" server_install a "$RELEASE_TREE" build
fails_over "a new plugin" "$DEVICE" "$VHOST"
check "the old plugins start" server a "systemctl restart detour-plugin@$LAB_LUN detour-vhost@vm"
check "and serve" works "$DEVICE" "$VHOST"
lab_end
