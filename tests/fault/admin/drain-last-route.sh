#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: namespaces
# Maintenance on a host that carries another host's I/O.
#
# Goal: status, cluster and the status page name that host.  detourctl drain
# refuses to take its last route unless forced, whatever detour-health's port says.
# No VM moves to a host whose last route is shutting down.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
# shellcheck source=tests/lib/faults.sh
. "$LAB_LIB/faults.sh"
lab_enter "$@"
lab_up
start_hosts

on() { in_host "$1" "$BUILD/detourctl" --config "$LAB_DIR/$1/detour.conf" "${@:2}"; }
prints() { "${@:2}" | grep -Eq -- "$1"; }
is_unready() { ! peer_serves "$@"; }

check "a is redirected through b" on a redirect disk b
is "at once" "$(route_of a)" "redirected b"
black_hole a
check "b's status names a" prints '^b: pass.*; carrying the I/O of a\.$' on b status --brief
check "c, which carries nothing, drains" on c drain
check "b sees that a and c have no route to offer" eventually is_unready b a
eventually is_unready b c
check_fails "b refuses to drain" "the VMs of a would stall.*--force" on b drain
is "and a stays" "$(route_of a)" "redirected b"

# Only a knows that it cannot reach c.
for h in a b; do
    lab_start "health-$h" "$h" "$BUILD/detour-health" --config "$LAB_DIR/$h/detour.conf"
done
for n in net1 net2; do
    filter c in "$n" ip saddr "$(address a "$n")" drop
done
check "c serves again" on c undrain
check "as b sees" eventually peer_serves b c
check "cluster names a" eventually prints '^host b carries the I/O of a$' on b cluster
check "so does the status page" prints 'carrying the I/O of a<' \
    in_host b curl -s "http://$(address b net1):10811/"
eventually prints '^disk +redirected' on b cluster
check_fails "b refuses while a cannot reach c" "the VMs of a would stall" on b drain

# A mock on the port of a's detour-health repeats its answer, but with good paths.
mkdir "$LAB_DIR/mock"
in_host b curl -s "http://$(address a net1):10811/status" |
    jq '(.. | objects | select(.verdict? | objects) | .verdict.state) = "good"' >"$LAB_DIR/mock/status"
stop health-a
lab_start mock a python3 -m http.server --directory "$LAB_DIR/mock" 10811
eventually in_host b curl -sf "http://$(address a net1):10811/status" || lab_failed "no mock"
check_fails "a false answer over HTTP changes nothing" "the VMs of a would stall" on b drain

# The hook finds this detourctl.
mkdir /run/bin
# shellcheck disable=SC2016 # for that script
printf '#!/bin/sh\nexec %s --config %s/$HOST/detour.conf "$@"\n' "$BUILD/detourctl" "$LAB_DIR" |
    install /dev/stdin /run/bin/detourctl
hook() { HOST=a PATH=/run/bin:$PATH in_host a "$LAB_TOP/deploy/ha/vm-hook" vm7 "$1"; }
migrate() { hook migrate && hook prepare; }
leaving='stall on a: .* through b, which is shutting down'
check "a VM may migrate to a" migrate
mkdir "$LAB_RUN/b-down"
check_fails "but not while b shuts down" "$leaving" migrate
PVE_MIGRATED_FROM=b check_fails "nor under Proxmox VE" "$leaving" hook pre-start
check_fails "b knows that too" "$leaving" on b can-host a --lun disk
check "a host with paths takes VMs" on c can-host
plugin_of() { on b can-host "$1" --json | jq -r ".plugins[0].$2"; }
is "a script gets another host's route" "$(plugin_of a phase) $(plugin_of c phase)" "redirected local"
is "and the LUN's identity there" "$(plugin_of c id)" \
    "$(on c status --json | jq -r 'first(.processes[].answer.lun_status.id | strings)')"

check_fails "a wait for another route ends" "the VMs of a would stall" on b drain --wait 1s
lab_start drain b "$BUILD/detourctl" --config "$LAB_DIR/b/detour.conf" drain --wait 5m
check "a longer one names the host" eventually logged drain 'waiting up to 300 s: .* of a '
is "which keeps its route" "$(route_of a)" "redirected b"

filter_off c
check "a reaches c" eventually peer_serves a c
check "and takes VMs again" migrate
check "b drains" eventually logged drain "^proxy: drained"
lab_kill drain TERM
is "and a is through c by then" "$(route_of a)" "redirected c"

check "a forced drain warns" prints "warning: the VMs of a stall" \
    eval 'on c drain --force 2>&1'
expect_route a queueing
check "b serves again" on b undrain
expect_route a "redirected b"
stop_proxy b
check "a stop goes ahead, and logs the host" logged proxy-b "carrying the I/O of host a"
lab_end
