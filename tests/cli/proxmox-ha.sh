#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: deploy; needs: root namespaces
# subject: deploy/proxmox tests/lib/proxmox
# Evacuation, and the shutdown of a node that is the others' route.  Proxmox VE and
# detourctl are stand-ins, and the test moves the clock.
# shellcheck disable=SC2016 # for Perl and the stand-ins
set -u

# shellcheck source=tests/lib/tap.sh
. "$(dirname "$0")/../lib/tap.sh"
# shellcheck source=tests/lib/proxmox/node.sh
. "$(dirname "$0")/../lib/proxmox/node.sh"
pve_enter "$@"
pve_install
pve_stand_ins
# shellcheck source=tests/lib/proxmox/checks.sh
. "$PVE_TOP/tests/lib/proxmox/checks.sh"
mkdir -p /etc/pve/{ha,qemu-server}
STATUS=/etc/pve/ha/manager_status QUEUE=/etc/pve/ha/crm_commands
pve_reset
detour-proxmox enable >/dev/null
printf 'n%d 1\n' 1 2 3 >/run/members
pve_program on-node '[[ ! -e /run/silent-$1 ]] && NODE=$1 exec "${@:2}"'
pve_program journalctl 'cat "/run/journal-${NODE-n1}" 2>/dev/null; true'
pve_program ha-manager '[[ ! -e /run/no-quorum ]]'

# manager "NODE..." [RESOURCE...] - these nodes are in maintenance; vm:100 also runs on n1.
manager() {
    perl -MJSON::PP -e 'print encode_json({ node_status => { map { $_ => "online" } qw(n1 n2 n3) },
        node_request => { map { $_ => { maintenance => 1 } } split " ", shift },
        service_status => { map { $_ => { node => "n1", state => "started" } } "vm:100", @ARGV } })' \
        "$@" >$STATUS
}

# requests PERL - runs it, and prints what it asked of the HA manager.
requests() {
    : >/run/calls
    perl -we 'BEGIN { *CORE::GLOBAL::sleep = sub { system $ENV{MEANWHILE} // "true" } }
        use PVE::Storage; use Detour::Evacuate; use Detour::Shutdown;' -e "$1" 2>&1
    sed -n 's/^ha-manager \(crm-command node-maintenance \)\?//p' /run/calls | xargs
}

# after SECONDS - a new service has seen the present route for so long.  The delay is 300 s.
after() {
    requests 'Detour::Evacuate::step(my $memory = {}, 300); $memory->{since_s} -= '"$1"';
        Detour::Evacuate::step($memory, 300)'
}

outage() {
    rm -rf /var/lib/detour-proxmox
    manager ''
    routed n1 redirected && routed n2 local && routed n3 local
}

evacuated() {
    outage && after 300 >/dev/null
    manager n1 && after 0 >/dev/null
}

# begins COMMAND... - n1 asks for the mode, and one command runs each second.
# Then the mode begins, and n1 fails back.
begins() {
    outage && after 300 >/dev/null
    echo 'enable-node-maintenance n1' >$QUEUE
    manager n1 && mv $STATUS /run/requested && manager ''
    printf '%s\n' "$@" ": >$QUEUE; sed 's/\"n1\":\"online/\"n1\":\"maintenance/' /run/requested >$STATUS" >/run/steps
    requests 'open my $steps, "<", "/run/steps"; my $looks; no warnings;
        *Time::HiRes::sleep = sub { system scalar <$steps> if ++$looks % 20 == 0 };
        Detour::Evacuate::await_mode()' >/dev/null
    rm $QUEUE && manager n1 && routed n1 local
}

# ---- evacuation ----------------------------------------------------------------

outage
is "a short redirection evacuates nothing" "$(after 200)" ""
routed n1 queueing no_route
is "nor does a stall" "$(after 300)" ""
outage && routed n1 redirected hung warn
is "nor a redirection while the array is overloaded" "$(after 300)" ""
outage && routed n3 redirected
is "nor one of three nodes with paths" "$(after 300)" ""
check "which the cluster log explains" grep 'needs 2 other nodes .* finds 1' /run/cluster-log
routed n3 queueing no_route && after 300 >/dev/null
check "a node without a route is named" grep 'could choose node n3' /run/cluster-log
outage && manager n3
is "a node in maintenance does not count" "$(after 300)" ""
manager '' ct:200
is "no container is restarted" "$(after 300)" ""
manager '' && routed n2 local hung warn && routed n3 local stalls warn
is "a long redirection does" "$(after 300)" "enable n1"
is "once" "$(after 300)" ""
manager 'n1 n3'
is "the guests do not return for another node's maintenance" "$(after 9999)" ""
routed n1 local
is "nor right after failback" "$(after 200)" ""
touch /run/silent-n3 && sed -i 's/n3 1/n3 0/' /run/members
is "nor while a node's journal is unknown" "$(after 300)" ""
rm /run/silent-n3 && sed -i 's/n3 0/n3 1/' /run/members
is "but after the delay" "$(after 300)" "disable n1"
manager '' && after 300 >/dev/null
routed n1 redirected
is "the next outage evacuates again" "$(after 300)" "enable n1"
manager n1 && routed n1 local
is "and then the paths must last for an hour" "$(after 3000)/$(after 3600)" "/disable n1"

evacuated && manager 'n1 n2 n3'
is "the last node takes guests again" "$(after 0)" "disable n1"

outage && manager n1 && after 300 >/dev/null && routed n1 local
is "an administrator's earlier maintenance mode stays" "$(after 9999)" ""
outage && echo 'enable-node-maintenance n1' >$QUEUE
is "so does one that is still queued" "$(after 300)" ""
rm $QUEUE
evacuated && routed n1 local
echo 'ignoring crm command - node n1 is already in maintenance state' >/run/journal-n2
is "and a later one" "$(after 9999)" ""
evacuated && routed n1 local
echo "node 'n1': state changed from 'maintenance' => 'online'" >/run/journal-n2
is "and one that has replaced ours unseen" "$(after 9999)" ""
evacuated && routed n1 local
echo "nothing to do for the Maintenance of n1" >/run/journal-n2
is "whatever the manager logs about it" "$(after 9999)" ""
evacuated && routed n1 local
printf '%s\n' "node 'n1': state changed from 'online' => 'maintenance'" "n10 is in maintenance" >/run/journal-n2
is "but not about ours, or another node's" "$(after 9999)" "disable n1"
rm /run/journal-n2
evacuated && routed n1 local
requests 'no warnings; *Time::HiRes::sleep = sub { system "echo enable-node-maintenance n1 >'$QUEUE'" };
    Detour::Evacuate::rest()' >/dev/null
rm $QUEUE
is "a later request stays also if the manager logs nothing" "$(after 9999)" ""
taken=": >$QUEUE; cp /run/requested $STATUS" again="echo enable-node-maintenance n1 >>$QUEUE"
is "so does one that is queued with ours" "$(begins "$again" "$taken"; after 9999)" ""
is "or before ours has begun" "$(begins "$taken" "$again"; after 9999)" ""
is "which ours alone is not mistaken for" "$(begins true "$taken"; after 9999)" "disable n1"
outage && touch /run/no-quorum && after 300 >/dev/null && rm /run/no-quorum
manager n1 && routed n1 local
is "and one after a failed request" "$(after 9999)" ""
evacuated && manager ''
is "an evacuation that an administrator ends is not repeated" "$(after 9999)" ""
is "a command that takes too long is reported as such" \
    "$(requests '$Detour::Nodes::LIMIT_S = 0.1; Detour::Nodes::run_on(qw(n1 failed tail -f /dev/null))')" \
    "node n1: failed: timed out"
check_fails "the delay is in minutes" 'number of minutes' detour-proxmox evacuate 5m

# ---- shutdown ------------------------------------------------------------------

prepare() { requests 'Detour::Shutdown::prepare()'; }
stuck() { requests 'Detour::Shutdown::stop_guests(qw(vm:100 vm:101 vm:102))'; }
boot() { requests 'Detour::Shutdown::start_guests()'; }

# watch SAMPLES - the guests leave after so many.  MEANWHILE runs after each.
watch() {
    : >/run/samples
    MEANWHILE="${MEANWHILE-:}; echo >>/run/samples; [ \$(wc -l </run/samples) != $1 ] || : >$STATUS" \
        requests 'Detour::Shutdown::watch()'
}
migrating() { manager '' && sed -i 's/"state":"started"/"state":"migrate","target":"n2","uid":"x"/' $STATUS; }

pve_program systemd-run
pve_program systemctl 'echo "${JOB-7 shutdown.target start waiting}"'
outage && manager '' vm:101 vm:102
printf 'vm: %s\n\tstate started\n\n' 100 101 102 >/etc/pve/ha/resources.cfg
echo "scsi0: $VOLUME" | tee /etc/pve/qemu-server/{100,101}.conf >/dev/null
printf '%s\n' 'scsi0: local:102/disk.raw' "unused0: $VOLUME" >/etc/pve/qemu-server/102.conf
routed n1 local && routed n2 redirected
is "with the default policy, HA stops the guests itself" "$(prepare; calls ^systemd-run)" $'\n0'
echo 'ha: shutdown_policy=migrate' >/etc/pve/datacenter.cfg
is "while no node refuses, HA's migrations are only watched" "$(prepare; calls '^systemd-run.*watch')" $'\n1'
is "and no guest is stopped" "$(stuck)" ""
echo 'n1 is shutting down' >/run/leaving-n2
is "if one does, the guests on the storage get another target" "$(prepare)" \
    "crm-command migrate vm:100 n3 crm-command migrate vm:101 n3"
is "but not outside a shutdown" "$(JOB='' prepare; calls ^systemd-run)" $'\n0'
check "a shutdown during the start of the guests is covered" \
    grep '^ExecStopPost=.* shutdown$' "$PVE_TOP/deploy/proxmox/pve-guests.service.d/detour.conf"
is "the guests have time to leave" "$(watch 8)" ""
is "a long migration has more" "$(migrating && watch 20)" ""
is "one that keeps failing ends with a stop" \
    "$(migrating && MEANWHILE="sed -i 's/\"x/&x/' $STATUS" watch 9)" "set vm:100 --state stopped"
is "so does the lack of a target" "$(manager '' vm:101 vm:102 && watch 9)" \
    "set vm:100 --state stopped set vm:101 --state stopped"
is "unless this node is stalled too" "$(routed n1 queueing no_route && stuck)" ""
cp /etc/pve/ha/resources.cfg /run
printf 'vm: %s\n\tstate %s\n\n' 100 stopped 101 disabled 102 stopped >/etc/pve/ha/resources.cfg
is "the boot starts them, unless an administrator has chosen otherwise" "$(boot)" "set vm:100 --state started"
is "once" "$(boot)" ""

cp /run/resources.cfg /etc/pve/ha && rm /run/leaving-n2 && evacuated
is "an evacuated node stops every guest that cannot leave" "$(stuck | wc -w)" 12
sed -i s/started/stopped/ /etc/pve/ha/resources.cfg && touch /run/no-quorum
is "a failed start is repeated" "$(MEANWHILE='rm /run/no-quorum' boot >/dev/null; calls 'vm:102 --state started')" 2
tap_end
