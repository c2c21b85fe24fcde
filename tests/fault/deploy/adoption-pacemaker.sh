#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: root namespaces
# Pacemaker's commands in docs/libvirt.md and fence_detour(8), unchanged, on a cluster that
# was set up as that page says.  Only the power switches are stand-ins.
#
# Goal: with pcs and with crm, Pacemaker runs a verifying VM, and migrates it off a node
# that has one route left.  It restarts the VM when its node dies.

PATIENCE_MS=120000
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
# shellcheck source=tests/lib/adoption.sh
. "$LAB_LIB/adoption.sh"
[[ -e $BUILD/tests/lab/small-vm ]] || skip_all "the small VM is not built"
machines_with_libvirt
machines_with pacemaker pacemaker corosync pcs crmsh resource-agents libxml2-utils jq ||
    bail_out "no Debian with Pacemaker: see $MACHINE_CACHE/log"
rm -f "$MACHINE_CACHE"/root/etc/systemd/system/*.wants/{corosync,pacemaker,pcsd*}.service
adoption_enter_with_packages "$@"

# A container may not enlarge its socket buffers.
corosync_conf() {
    local h
    printf '%s\n' 'totem {' 'version: 2' 'cluster_name: lab' 'token: 10000' '}' \
        'system {' 'allow_knet_handle_fallback: yes' 'sched_rr: no' '}' \
        'quorum {' 'provider: corosync_votequorum' '}' 'nodelist {'
    for h in "${CLUSTER[@]}"; do
        printf '%s\n' 'node {' "name: $h" "nodeid: ${h#h}" "ring0_addr: $(address "$h" net1)" '}'
    done
    echo '}'
}

node_up() {
    local root
    root=$(root_of "$1")
    corosync_conf >"$root/etc/corosync/corosync.conf"
    sed 's|@SWITCH@|/switch|' "$LAB_LIB/fence_lab" | install /dev/stdin "$root/usr/sbin/fence_lab"
    example docs/libvirt.md crm_attribute | install /dev/stdin "$root/etc/detour/is-off"
    guest_install "$root"
    guest_domain vm7 network "<source protocol='nbd'>
        <host transport='unix' socket='/run/detour/vmstore.fast'/></source>
        <iotune><total_iops_sec>100</total_iops_sec></iotune>" |
        install -D -m 644 /dev/stdin "$root/etc/vms/vm7.xml"
    step "$1" "mkdir /switch && mkfifo /switch/orders && systemctl start corosync pacemaker &&
        systemd-run tail -f /switch/orders"
}

all_online() { on h1 "crm_mon -1" | grep -F 'Online: [ h1 h2 h3 ]'; }

# runs_off [HOST] - a condition: the VM runs on one node, and not on that one.
runs_off() {
    local asked=h1 one='^resource vm7 is running on: (h.) *$'
    [[ ${1-} != h1 ]] || asked=h2
    [[ $(on $asked "crm_resource --resource vm7 --locate") =~ $one && ${BASH_REMATCH[1]} != "${1-}" ]] &&
        GUEST_ON[vm7]=${BASH_REMATCH[1]}
}

# run_example PROGRAM FILE PATTERN
run_example() {
    example "$2" "$3" | grep -vx 'crm configure' >"$(root_of h1)/root/example" ||
        lab_failed "$2 has no example with $3"
    step h1 "$1 <example"
    is "$2: $3: no error" "$(grep -i error "$SAID")" ""
}

power_switches() {
    local h
    for h in "${CLUSTER[@]}"; do
        step h1 "pcs stonith create ipmi-$h fence_lab pcmk_host_list=$h"
    done
    step h1 "pcs property set stonith-action=off"
}

# works TOOL
works() {
    local first
    eventually runs_off || lab_failed "$1: the VM does not start: $(on h1 'crm_mon -1r')"
    step h1 "crm_resource --wait"
    runs_off
    first=${GUEST_ON[vm7]}
    expect_guests "$1 has started it"
    in_host "$first" nft 'table ip lab { chain out { type filter hook output priority 0; tcp dport 10810 drop; }; }'
    check "$1: the VM leaves a node without peers" eventually runs_off "$first"
    check "by live migration" on h1 "cibadmin --query | grep 'operation=.migrate_from'"
    in_host "$first" nft delete table ip lab
    expect_guests "$1 has migrated it"
    check "$1: fence_detour runs" on h1 "crm_resource --resource gone --locate | grep 'is running'"
    is "$1: no action has failed" "$(on h1 'crm_mon -1' | sed -n '/^Failed/,$p')" ""
}

# Each start counts its rounds from 1.
forget_rounds() {
    truncate -s 0 "$LAB_DIR"/machine-h*/root/var/log/libvirt/qemu/vm7.console
}

adoption_up
blocks "Describe the cluster" yaml | inventory
follow Install
guest_start web1 h1 1 >>"$LAB_DIR/log/typed" || lab_failed "web1 does not start"
step h1 "virsh blkdeviotune web1 vda --total-iops-sec 40"
follow "Move the VMs"
san_lun 2 32M
validate_array "s|/dev/mapper/scratch|$(lun_device 2)|"
follow "Reserve the LUN"
run_drills 's/$/ --yes/' # on tgt it would ask, and there is no terminal
expect_guests "drilled"
step h2 "virsh destroy web1"
GUEST_ON=()

for h in "${CLUSTER[@]}"; do
    node_up "$h"
done
eventually all_online || lab_failed "the cluster does not come up"
power_switches
step h1 "cibadmin --query --scope configuration >before.xml"

run_example "sh -e" deploy/fence_detour.8.pod 'pcs stonith'
run_example "sh -e" docs/libvirt.md 'pcs resource'
works pcs

step h1 "pcs resource disable vm7 vmstore --wait && pcs stonith disable gone --wait &&
    cibadmin --replace --scope configuration --xml-file before.xml && crm_resource --refresh"
forget_rounds
run_example "crm configure" deploy/fence_detour.8.pod 'crm configure'
run_example "crm configure" docs/libvirt.md 'primitive vmstore'
works crm

step h1 "pcs resource defaults update resource-stickiness=100 && crm_resource --wait"
runs_off
dead=${GUEST_ON[vm7]}
kill -KILL "$(machine_init "$dead")"
forget_rounds
for h in "${CLUSTER[@]}"; do
    echo off >"$(root_of "$h")/switch/$dead.power"
done
check "$dead dies, and the VM starts elsewhere" eventually runs_off "$dead"
runs_off "$dead" # check has a shell of its own
expect_guests "restarted"
check "is-off knows the dead node" on "${GUEST_ON[vm7]}" "/etc/detour/is-off $dead"
check "and a live one" on "${GUEST_ON[vm7]}" "! /etc/detour/is-off ${GUEST_ON[vm7]}"
machines_off
lab_end
