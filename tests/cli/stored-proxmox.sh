#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: quick; needs: root namespaces
# detour-proxmox acts on the records that releases have stored: tests/stored/README.md.
# shellcheck disable=SC2016 # for Perl and the stand-ins
set -u

# shellcheck source=tests/lib/tap.sh
. "$(dirname "$0")/../lib/tap.sh"
# shellcheck source=tests/lib/proxmox/node.sh
. "$(dirname "$0")/../lib/proxmox/node.sh"
# shellcheck source=tests/lib/proxmox/ha.sh
. "$(dirname "$0")/../lib/proxmox/ha.sh"
pve_enter "$@"
pve_install
pve_stand_ins
# shellcheck source=tests/lib/proxmox/checks.sh
. "$PVE_TOP/tests/lib/proxmox/checks.sh"
mkdir -p /etc/pve/{ha,qemu-server}
pve_reset
detour-proxmox enable >/dev/null
install -D -m 644 -t /var/lib/detour-proxmox \
    "$PVE_TOP"/tests/stored/{e087deae/evacuation,e63a404c/removal}/*.json
pve_program on-node 'NODE=$1 exec "${@:2}"'
pve_program journalctl
pve_program ha-manager
printf 'n%d 1\n' 1 2 3 >/run/members

# calls_of PROGRAM PERL - how that Perl code calls the program.
calls_of() {
    : >/run/calls
    perl -we 'use PVE::Storage; use Detour::Evacuate; use Detour::Shutdown; use Detour::Steps;' -e "$2" 2>&1
    sed -n "s/^$1 //p" /run/calls | uniq
}

jq -n '{node_status: {n1: "maintenance", n2: "online", n3: "online"}, node_request: {n1: {maintenance: 1}},
    service_status: {"vm:100": {node: "n2", state: "started"}}}' >/etc/pve/ha/manager_status
for node in n1 n2 n3; do routed $node local; done
is "an evacuation ends after the failback" \
    "$(calls_of ha-manager 'Detour::Evacuate::step(my $memory = {}, 300); $memory->{since_s} -= 300;
        Detour::Evacuate::step($memory, 300)')" "crm-command node-maintenance disable n1"
check "the journals were searched from its start" grep '^journalctl .*--since=@1799401782' /run/calls

printf 'vm: %s\n\tstate stopped\n\n' 100 101 >/etc/pve/ha/resources.cfg
is "the guest that a shutdown has stopped is started" \
    "$(calls_of ha-manager 'Detour::Shutdown::start_guests()')" "set vm:100 --state started"

stored=$PVE_TOP/tests/stored/720de84c
cp -r "$stored/guests/detour-guests-v1" /etc/pve/priv
echo 'scsi0: san:vm-101-disk-0,size=4M' >/etc/pve/qemu-server/101.conf
pve_program dmsetup '[[ ${NODE-} != n2 ]] || echo vg-vm--101--disk--0:1'
gone_says 0
check_fails "a guest does not start while the node of its mark has its volume open" \
    'node n2 still has vm-101-disk-0 open' timeout 30 pve-call task locked boot 101

install -D -t /run/state-n1 "$stored/last-resort/last-resort.json"
ha_watchdog
ha_cluster n1 n2 n3
for node in n1:queueing n2:local n3:local; do
    jq -n --arg phase "${node#*:}" '{processes: [{answer: {lun: "vmstore", route: {phase: $phase},
        queue: {stall_ms: 0}, lun_status: {verdict: {state: "good"}}}}]}' >"/run/status-${node%:*}"
done
is "a node that was reset is not reset again" \
    "$(ha_steps 10 n1 n2 n3) $(grep -c 'not reset: .*reset before' /run/cluster-log)" "0 1"

cp "$stored/retirement/vmstore.retired" /var/lib/detour-proxmox
is "a retired LUN's device is still known" \
    "$(perl -wle 'use PVE::Storage; use Detour::Retire; print Detour::Retire::link_of("vmstore")' 2>&1)" \
    "/dev/disk/by-id/dm-uuid-mpath-${PVE_BASE#*scsi-}"

pve_program detourctl 'cp "$3" /run/released.conf'
is "an interrupted removal releases its LUN, and names the other node" \
    "$(calls_of detourctl 'Detour::Steps::release("vmstore")' | cut -d ' ' -f 1,4-)" "release vmstore n2"
check "with the configuration of that time" grep -x 'wwid = 3600a098038303634722b4d59646c4436' /run/released.conf

tap_end
