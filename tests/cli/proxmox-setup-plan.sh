#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: deploy; needs: root namespaces multipath
# The plan of detour-proxmox setup on a made-up cluster: its networks, warnings and checks.
set -u

# shellcheck source=tests/lib/proxmox/cluster.sh
. "$(dirname "$0")/../lib/proxmox/cluster.sh"
cluster_new n1 n2

# eth0 carries Corosync, and eth9 the SAN.  eth1 is a bridge with a slow port and a guest.
for ROOT in "$CLUSTER"/n?; do
    for entry in eth1/speed:10000 eth1/lower_{eno1,tap0}: tap0/speed:10000 eno1/speed:1000 eth2/speed:2500 {eno1,eth2}/device:; do
        put "/sys/class/net/${entry%:*}" "${entry#*:}"
    done
done
slow='10.0.1.2 (eth1, 1 Gbit/s)' fast='10.0.2.2 (eth2, 2.5 Gbit/s)'
of_n2() { sed -n 's/^  node n2: number 2, peer addresses //p'; }
addresses() { at n1 "${SETUP[@]}" "$@" 2>&1 | of_n2; }
answering() { typing "$1" "${SETUP[@]}" | of_n2; }
migration() { echo "migration: secure,network=$1" >"$CLUSTER/pve/datacenter.cfg"; }

is "the proposal avoids Corosync and the SAN, and has the ports' speeds" "$(addresses --dry-run)" "$fast, $slow"
is "an empty answer takes it" "$(answering '\nn')" "$fast, $slow"
is "the answer can be another network" "$(answering '10.0.0.0/24\nn')" "10.0.0.2 (eth0, speed unknown)"
echo 'ring1_addr: 10.0.2.1' >>/etc/corosync/corosync.conf
migration 10.0.2.1/24
is "the migration network is taken without a question" "$(answering n)" "$fast"
is "--network chooses others" "$(addresses --dry-run --network 10.0.1.7/24,10.0.2.0/24)" "$slow, $fast"
for network in 10.0.9.0/24 10.0.2.0/31; do
    migration $network
    is "the migration network $network is of no use" "$(addresses --dry-run)" "$slow"
done

echo '{"level": "warning", "fault": true, "name": "other-lun-queues", "about": "lvm", "text": "Queues.", "advice": ""}' \
    >"$CLUSTER/n2/findings"
echo '{"level": "note", "about": "driver", "text": "Slower.", "advice": "Set it."}' >"$CLUSTER/n1/findings"
at n1 "${SETUP[@]}" --dry-run >/run/plan
check "the plan tells of a faster driver" grep '^Note on n1: driver: Slower. Set it' /run/plan
check "a second storage gets a warning, and stops nothing" grep '^Warning on n2: lvm: Queues' /run/plan
check "the spare has its node and WWID" grep 'scratch on n1, WWID 3600b' /run/plan
is "each node's check shows progress" "$(grep -c '^Checked n' /run/plan)" 2

# The firewall drops packets: they leave through a cable that leads nowhere.
migration 10.0.2.0/24
/usr/bin/ip -batch - <<'END'
link add void up arp off type veth peer name end
link set end up
address add 10.1.0.1/32 dev void
route add 10.0.2.0/24 dev void table local
END
addresses --dry-run >/run/plan &
most=0
while kill -0 $! 2>/dev/null; do
    waiting=$(ss -Htn state syn-sent | wc -l)
    ((waiting <= most)) || most=$waiting
    sleep 0.2
done
is "behind a firewall, all nodes try all addresses at once" "$most $(</run/plan)" "4 $fast"
tap_end
