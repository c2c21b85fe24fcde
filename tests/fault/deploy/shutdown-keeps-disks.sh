#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: root kernel-hosts sfdisk mke2fs
# A host shuts down under users of the LUN that have no ordering against detour.
#
# Goal: all their last writes reach the array, on local paths and while redirected.
# Without any route, the shutdown waits for unwritten data.  If there is none, it ends
# although the manager would wait for ever.
# Timeline: four boots of a, each with a shutdown.  DRIVER=nbd tests that driver.

LAB_BACKEND=kernel KERNEL_UBLK=1 LAB_LUN_SIZE=32M PATIENCE_MS=${PATIENCE_MS:-180000}
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
# shellcheck source=tests/lib/servers.sh
. "$LAB_LIB/servers.sh"
servers_enter "$@"
# shellcheck source=tests/array/san.sh
. "$LAB_TOP/tests/array/san.sh"
LAB_HOSTS=(a b) ARRAY_VOLUMES=1
LAB_LUN_CONFIG=$(printf '%s\n' {probe,standby}_interval=2s {probe,io,link}_timeout=8s \
    open_timeout=30s slow_factor=0 "driver=${DRIVER:-ublk}")
has_kernel() { [[ $1 == a ]]; }
LAB_DEVICE["b"]=$(LAB_BACKEND=iscsi lun_device 1)
DEVICE=/dev/detour/$LAB_LUN

# Each user writes the byte in /run/byte to a block of its own, after the shutdown has begun.
server_prepare() {
    local units=$2/etc/systemd/system
    ln -s /dev/null "$units/detour-check.timer" # saves CPU time
    install -D /dev/stdin "$2/etc/detour/vhost/vm.conf" <<<"lun = $LAB_LUN"
    install /dev/stdin "$2/usr/bin/put" <<'END'
#!/bin/sh
[ ! -e /run/only-read ] || exec qemu-io -r -f raw -t none -c 'read 0 4k' "$2"
exec qemu-io -f raw -t none -c "write -P $(cat /run/byte) $(($1 * 4))k 4k" "$2"
END
    # As ifupdown does.
    cat >"$units/cables.service" <<END
[Unit]
DefaultDependencies=no
Before=network.target shutdown.target
Conflicts=shutdown.target
[Service]
RemainAfterExit=yes
ExecStop=sh -c 'for cable in san1 san2 net1 net2; do ip link set \$\$cable down; done'
END
    cat >"$units/manager.service" <<END
[Service]
RemainAfterExit=yes
TimeoutStopSec=infinity
ExecStop=sleep 30
ExecStop=-put 10 $DEVICE
ExecStop=put 11 nbd+unix:///?socket=/run/detour/$LAB_LUN.fast
ExecStop=put 12 nbd+unix:///?socket=/run/detour/vm.vhost-nbd
ExecStop=systemctl is-active iscsid
ExecStop=systemctl is-active multipathd
ExecStop=put 13 $DEVICE
END
    cat >"$units/hook.service" <<END
[Unit]
DefaultDependencies=no
After=manager.service
Before=shutdown.target
[Service]
Type=oneshot
ExecStart=sleep 15
ExecStart=put 14 $DEVICE
[Install]
WantedBy=shutdown.target
END
    cat >"$units/stray.service" <<END
[Service]
KillMode=none
ExecStart=sh -c 'exec 3<$DEVICE; trap "put 15 $DEVICE; exit" TERM; while :; do sleep 2 3<&-; done'
END
}

# users_start BYTE
users_start() {
    server_forward a
    { server_booted a && eventually route_is a local && eventually peers_serve a &&
        server a "echo $1 >/run/byte; udevadm wait --timeout 60 $DEVICE-part1; mount $DEVICE-part1 /mnt
            systemctl start cables manager stray"; } || lab_failed "the users do not start"
}

# loses_nothing WHEN BYTE
loses_nothing() {
    local block=10 user system="$LAB_DIR/lun1?offset=1048576"
    server a "cp /run/byte /mnt"
    check "$1: the shutdown ends" server_shutdown a 400
    for user in 'the block device' 'the socket' 'the plugin of a vhost-user disk' \
        'a manager that needs iscsid and multipathd' 'a shutdown hook' 'a process that no unit stops'; do
        is "$1: the last write of $user is on the array" "$(on_lun $((block++)))" "$2"
    done
    is "$1: a mount without _netdev has its data" "$(debugfs -R 'cat /byte' "$system" 2>/dev/null)" "$2"
    is "$1: and was unmounted" "$(dumpe2fs -h "$system" 2>&1 | grep -c needs_recovery)" 0
}

truncate -s "$LAB_LUN_SIZE" "$LAB_DIR/lun1"
sfdisk --quiet "$LAB_DIR/lun1" <<<2048,16MiB
mke2fs -qF -t ext4 -E offset=1048576,nodiscard "$LAB_DIR/lun1" 16M >/dev/null
lab_up
server_booted a || lab_failed "a does not boot"
machine_config a
start_proxy b
server a "systemctl --quiet enable hook
    systemctl --quiet enable --now detour-proxy detour-device@$LAB_LUN detour-vhost@vm"
users_start 1
check "outside a shutdown, detour-hold stops no user" server a \
    "systemctl restart detour-hold; mountpoint /mnt; systemctl is-active stray"
loses_nothing "on local paths" 1
((TAP_FAILED == 0)) || lab_failed "the next steps depend on these"

power_on a
users_start 2
black_hole a
expect_route a "redirected b"
loses_nothing redirected 2

power_on a
users_start 3
# The file is rewritten in the page cache, because any read would hang.
server a "echo 0 >/mnt/byte; sync"
lab_kill proxy-b KILL
black_hole a
server a "dd if=/run/byte of=/mnt/byte conv=notrunc status=none; systemctl poweroff --no-block"
check "without a route, the console says why the shutdown waits" \
    within 200000 logged kernel-a 'the shutdown waits for a route'
check_fails "it waits beyond the other limits" '' within 300000 server_is_off a
heal_paths a
check "and ends once a route is back" within 400000 server_is_off a
power_off a
is "the manager's write is on the array" "$(on_lun 10)" 3
is "so is the mount's data" "$(debugfs -R 'cat /byte' "$LAB_DIR/lun1?offset=1048576" 2>/dev/null)" 3

start_proxy b
power_on a
users_start 4
server a "umount /mnt; touch /run/only-read"
lab_kill proxy-b KILL
black_hole a
check "without a route or unwritten data, the shutdown ends" server_shutdown a 900
check "and logs the loss" logged kernel-a 'the LUN is not responding'
check "also for the socket's client" logged kernel-a 'stopping the plugin'
lab_end
