#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: root kernel-hosts systemctl
# systemd shuts a host down while it is another host's only route.
#
# Goal: a restart of the proxy does not wait.  At shutdown the proxy serves while the
# host's guests stop, and beyond its TimeoutStopSec=, until the other host has stopped.
# Timeline: b is redirected through a; a shuts down; b stops its VM and its plugin.

LAB_BACKEND=kernel PATIENCE_MS=120000
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$LAB_TOP/tests/array/san.sh"
LAB_HOSTS=(a b) LAB_LUN_CONFIG=''
has_kernel() { [[ $1 == a ]]; }
LAB_DEVICE["b"]=$(LAB_BACKEND=iscsi lun_device 1)
lab_up

# Only these units exist.  They run in a container on a, which cannot write to the
# machine's files.
units=$LAB_DIR/units/usr/lib/systemd/system
SELINUX=0 "$LAB_TOP/deploy/install-units" "$LAB_DIR/units" /usr /run/build
rm -r "$units"/{shutdown.target.d,detour-hold.service}
unit() { printf '%s\n' '[Unit]' "${@:2}" >>"$units/$1"; }
for target in sysinit basic shutdown; do unit $target.target DefaultDependencies=no; done
unit node.target 'Wants=detour-proxy.service pve-guests.service'
unit off.service DefaultDependencies=no {Requires,After}=shutdown.target SuccessAction=exit-force \
    '[Service]' Type=oneshot ExecStart=true
unit pve-guests.service '[Service]' Type=oneshot RemainAfterExit=yes TimeoutStopSec=infinity \
    'ExecStop=sh -c "touch /run/stopping; until [ -e /run/stopped ]; do sleep 1; done"'
unit detour-proxy.service '[Service]' ExecStartPre= StandardOutput=append:/run/proxy.log
in_host a sh -ec "mkdir /etc/detour /run/build /run/units; cp -r $units/. /run/units
    cp -r $LAB_DIR/pki /run; mount --bind $BUILD /run/build; touch /etc/machine-id
    sed 's,$LAB_DIR/a/state,/var/lib,; s,$LAB_DIR,/run,' $LAB_DIR/a/detour.conf >/etc/detour/detour.conf"
lab_start systemd a unshare --pid --fork --mount-proc sh -ec '
    mount -o remount,bind,ro /; mount -t tmpfs tmp /tmp; mount -t tmpfs tmp /var/tmp
    container=lab SYSTEMD_UNIT_PATH=/run/units exec /lib/systemd/systemd --unit=node.target \
        --log-target=console --show-status=no'
systemctl() { in_host a sh -c "nsenter --all --target \$(pgrep -ox systemd) systemctl $*"; }
proxy_logged() { nap 3000 && in_host a grep -q "$1" /run/proxy.log; }

start_proxy b
start_plugin b
eventually peers_serve b || lab_failed "a does not serve: $(in_host a cat /run/proxy.log)"
eventually route_is b local
check "the unit's sandbox allows a rescan" \
    in_host b "$BUILD/detourctl" --config "$LAB_DIR/b/detour.conf" grow "$LAB_LUN"
load_start b --depth 1 --rate 100
black_hole b
expect_route b "redirected a"
check "the proxy restarts" systemctl restart detour-proxy
check_fails "without waiting for b" '' proxy_logged 'waiting up to'
expect_route b "redirected a"
expect_io b

systemctl start --no-block off.service
check "a stops its guests" eventually in_host a test -e /run/stopping
is "the proxy is not stopped yet" "$(systemctl is-active detour-proxy)" active
in_host a touch /run/stopped
check "then it waits for b" eventually proxy_logged 'waiting up to 300 s: .* of b '
check_fails "for longer than TimeoutStopSec=" '' within 35000 gone systemd
is "b has kept its route" "$(route_of b)" "redirected a"
expect_io b
expect_no_error b
lab_kill plugin-b-vm TERM
check "once b has stopped, the shutdown ends" eventually gone systemd
check "after a drain" proxy_logged 'proxy: drained'
check_fails "and no stop has timed out" '' logged kernel-a 'detour-proxy.service: .*timed out'
lab_kill systemd KILL
lab_end
