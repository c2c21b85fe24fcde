# SPDX-License-Identifier: BSD-3-Clause
# What detour-last-resort sees of HA, Corosync and the watchdog, for scripts that have read node.sh.
# shellcheck shell=bash

# ha_watchdog - like watchdog-mux.  /run/resets has a line for each client that has left without a "V".
ha_watchdog() {
    # shellcheck disable=SC2016 # for Perl
    perl -MIO::Socket::UNIX -e '$| = 1; $socket = IO::Socket::UNIX->new(Local => "/run/watchdog-mux.sock", Listen => 9);
        while ($client = $socket->accept) { print "reset\n" if join("", <$client>) !~ /V\z/; close $client }' >>/run/resets &
    until [[ -S /run/watchdog-mux.sock ]]; do sleep 0.05; done
}

# ha_votes TOTAL QUORUM OWN
ha_votes() {
    pve_program corosync-quorumtool "printf 'Total votes:      $1\nQuorum:           $2  \n0x00000001          $3 192.0.2.1 (local)\n'"
}

# ha_cluster NODE... - the first one has the HA guest 100, with a request in flight on /dev/nbd7.
ha_cluster() {
    local states
    [[ -d /sys/class/block/nbd7/holders/dm-1 ]] || mount -t tmpfs sys /sys/class/block
    mkdir -p /sys/class/block/{nbd7/holders/dm-1,dm-1/dm} "/etc/pve/nodes/$1" /etc/pve/ha
    echo vg-vm--100--disk--0 >/sys/class/block/dm-1/dm/name
    echo '0 1' >/sys/class/block/dm-1/inflight
    printf '%s 1\n' "$@" >/run/members
    ha_votes $# $(($# / 2 + 1)) 1
    states=$(printf '"%s": "online", ' "$@")
    printf '{"timestamp": %d, "node_status": {%s}, "service_status": {"vm:100": {"node": "%s", "state": "started"}}}' \
        "$EPOCHSECONDS" "${states%, }" "$1" >/etc/pve/ha/manager_status
    echo '{"state": "active", "mode": "active"}' >"/etc/pve/nodes/$1/lrm_status"
}

# ha_steps COUNT NODE... - new services take so many steps, 15 s apart, with a delay of 60 s.  MEANWHILE
# runs after each.  Prints the number of resets.
ha_steps() {
    : >/run/resets
    # shellcheck disable=SC2016 # for Perl
    perl -e 'use PVE::Storage; use Detour::LastResort; my ($count, @nodes, %memory) = @ARGV;
        for my $step (1 .. $count) {
            $ENV{STEP} = $step;
            for my $node (@nodes) {
                local ($ENV{NODE}, $Detour::HA::STATE) = ($node, "/run/state-$node");
                Detour::LastResort::step($memory{$node} //= {}, 15 * $step, 60);
            }
            system $ENV{MEANWHILE} if $ENV{MEANWHILE};
        }' "$@" || return
    # The watchdog has then seen all earlier clients.
    perl -MIO::Socket::UNIX -e '$s = IO::Socket::UNIX->new("/run/watchdog-mux.sock"); print $s "V"; $s->shutdown(1); <$s>'
    wc -l </run/resets
}
