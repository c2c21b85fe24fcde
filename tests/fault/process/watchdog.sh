#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: root kernel-hosts mkfs.ext4
# The watchdog of the real units, on hosts with systemd, dm-multipath and ublk.
#
# Goal: a stopped or hung service is restarted, and the VM gets no error.  Nothing else restarts one.
# Timeline: a's plugin and proxy are stopped, and so are b's helpers.  Host a pauses for 25 s.
# Its state directory is frozen for 60 s during a failover.  It has no route for NO_ROUTE_S.
# At last its router deadlocks before a failover.

LAB_BACKEND=kernel KERNEL_UBLK=1 LAB_LUN_SIZE=64M PATIENCE_MS=180000
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
# shellcheck source=tests/lib/servers.sh
. "$LAB_LIB/servers.sh"
servers_enter "$@"
# shellcheck source=tests/array/san.sh
. "$LAB_TOP/tests/array/san.sh"
LAB_HOSTS=(a b)
LAB_LUN_CONFIG+=$(printf '\n%s' {probe,standby}_interval=2s {probe,io,link}_timeout=5s open_timeout=20s \
    slow_factor=0 driver=ublk)
PLUGIN=detour-plugin@$LAB_LUN

# The user detour can own files on ext4, and that can be frozen.
server_prepare() {
    rm "$2/etc/systemd/system/detour-.service.d/root.conf"
    ln -s /dev/null "$2/etc/systemd/system/detour-check.timer"
    install -m 755 "$BUILD/tests/tools/deadlock.so" "$2/usr/lib"
    truncate -s 256M "$2/state.img" && mkfs.ext4 -q "$2/state.img"
}

# vm_begins - a write, and a read that verifies it.
vm_begins() {
    local pattern=$((RANDOM % 255 + 1))
    in_host a timeout 900 qemu-io -f raw -t none -c "write -P $pattern 1M 64k" \
        -c "read -P $pattern 1M 64k" "/dev/detour/$LAB_LUN" >>"$LAB_DIR/log/vm" 2>&1 &
    VM=$!
}

vm_ends() {
    wait "$VM"
    is "the VM has got no error" $? 0
}

restarts() { server a "systemctl show --value -p NRestarts $PLUGIN detour-proxy" | xargs; }
restarts_are() { [[ $(restarts) == "$1" ]]; }
map_of() { server "$1" 'cat /sys/bus/scsi/devices/0:0:0:1/block/*/holders/*/dm/name'; }
is_reserved() { [[ $(array keys) == *holds* ]]; }

lab_up
for h in a b; do
    { server_booted $h && eventually map_of $h; } >&2 || lab_failed "$h does not boot"
    LAB_DEVICE[$h]=/dev/mapper/$(map_of $h)
    machine_config $h
    server_forward $h
    server $h "modprobe loop; mount -o loop /state.img /var/lib/detour
        systemctl start detour-proxy detour-device@$LAB_LUN" || lab_failed "$h does not start"
done
check "the LUN is reserved" eventually is_reserved

server a "systemctl kill --signal STOP $PLUGIN; systemctl kill --signal STOP --kill-whom main detour-proxy"
server b "for unit in $PLUGIN detour-proxy; do
    kill -STOP \$(pgrep --parent \$(systemctl show --value -p MainPID \$unit)); done"
vm_begins
check_fails "status names the effect and the unit" 'VMs wait.*detour-plugin@' server a 'detourctl status'
eventually restarts_are "1 1" || lab_failed "the stopped services are not restarted"
vm_ends
is "the journal says why" "$(grep -ac 'watchdog: stopped by a signal' "$LAB_DIR/log/kernel-a")" 2
check "no process stays stopped" eventually server a '! pgrep --runstates T'
check "b's helpers are continued" eventually server b '! pgrep --runstates T'
check "events has the pause" eventually server a \
    "detourctl events | grep -E 'was restarted.*longest wait [1-9][0-9]+\.'"

# Only the kernel: User-Mode Linux kills a process of its own that gets SIGCONT.
kill -STOP "${LAB_PID[kernel-a]}"
nap 25000
kill -CONT "${LAB_PID[kernel-a]}"
check "the host has noticed its pause" eventually logged kernel-a 'did not run for [2-9][0-9]\.'
is "which restarts nothing" "$(restarts)" "1 1"

expect_route a local
peers_stand_by a b
server a 'fsfreeze --freeze /var/lib/detour'
black_hole a
vm_begins
nap 60000
check "the failover waits for the frozen disk" kill -0 "$VM"
is "which restarts nothing" "$(restarts)" "1 1"
server a 'fsfreeze --unfreeze /var/lib/detour'
vm_ends

black_hole b
vm_begins
nap $((${NO_ROUTE_S-300} * 1000))
check "without a route the VM waits" kill -0 "$VM"
heal_paths a
heal_paths b
vm_ends
expect_route a local
is "and nothing was restarted" "$(restarts)" "1 1"
is "or asked for it" "$(cat "$LAB_DIR"/log/kernel-[ab] | grep -ac 'watchdog: .*killing')" 2

server a "systemctl set-environment DEADLOCK=/run LD_PRELOAD=/usr/lib/deadlock.so; systemctl restart $PLUGIN"
expect_route a local
server a "touch /run/\$(systemctl show --value -p MainPID $PLUGIN)-router_start"
black_hole a
vm_begins
eventually logged kernel-a 'watchdog: the router has hung' || lab_failed "a deadlocked router is not noticed"
vm_ends
diag "$(server a 'detourctl events | grep incident')"
lab_end
