# SPDX-License-Identifier: BSD-3-Clause
# Has HA's watchdog reset this node when only this node has no route, so that HA restarts its guests elsewhere.
#
# Each node announces its routes through Corosync, which may be the only network left.  A node acts when
# obstacle() has found nothing for the whole delay.  That needs every other node to have all of its routes, so
# no two nodes act at once.  The guests' starts then wait for this node's writes, as after any reset.
package Detour::LastResort;

use strict;
use warnings;

use IO::Socket::UNIX;
use JSON::PP;
use List::Util qw(any);
use Time::HiRes qw(clock_gettime CLOCK_MONOTONIC);

use Detour::Device qw(attribute volumes_on);
use Detour::HA;
use Detour::Nodes qw(attempt detourctl read_file);

my $INTERVAL_S = 5;
my $FRESH_S = 20;       # an announcement counts for this long
my $STALL_MS = 5000;
my $MANAGER_S = 60;     # HA's manager reports every 10 s
my $KEY = 'detour-routes-v1';
my $WATCHDOG = '/run/watchdog-mux.sock';

# obstacle VIEW - why this node, whose HA guests wait, must not be reset; or "".
#
# VIEW has the "luns" that they wait for, was_reset, ha (an obstacle there), keeps_quorum, and "others".  Each
# of those has online, takes_guests, and "routes" if it has announced them lately.
sub obstacle {
    my ($view) = @_;
    my $others = $view->{others};

    return 'it was reset before, and its routes have not returned since' if $view->{was_reset};
    return 'the cluster has fewer than three nodes' if keys %$others < 2;
    for my $node (sort keys %$others) {
        my $routes = $others->{$node}{routes};

        return "node $node is down" if !$others->{$node}{online};
        return "node $node does not run detour-last-resort" if !$routes;
        return "node $node has trouble with LUN $_ too" for grep { $routes->{$_} ne 'works' } sort keys %$routes;
    }
    return 'the other nodes would lose their quorum' if !$view->{keeps_quorum};
    return $view->{ha} if $view->{ha};
    for my $lun ($view->{luns}->@*) {
        return "no other node can take the guests of LUN $lun"
            if !any { $_->{takes_guests} && $_->{routes}{$lun} } values %$others;
    }
    return '';
}

# ---- the view ------------------------------------------------------------------

# route_of STATUS - of a plugin: "works", "none", or "doubtful" if it is stalled or does not answer.
sub route_of {
    my ($plugin) = @_;

    return 'doubtful' if !$plugin;
    return 'none' if $plugin->{route}{phase} !~ /^(local|redirected)$/;
    return 'none' if $plugin->{route}{phase} eq 'local' && $plugin->{lun_status}{verdict}{state} eq 'lost';
    return $plugin->{queue}{stall_ms} < $STALL_MS ? 'works' : 'doubtful';
}

# By LUN of this node's protected storages.
sub own_routes {
    my @luns = map { PVE::Storage::Custom::DetourPlugin::luns($_) } values Detour::HA::storages()->%* or return {};
    my %plugins = map { $_->{lun} => $_ } grep { $_ && $_->{route} }
        map { $_->{answer} } detourctl(qw(--client main status))->{processes}->@*;

    return { map { $_ => route_of($plugins{$_}) } @luns };
}

# waiting_guests LUN - the numbers of the guests with requests in flight on it.
sub waiting_guests {
    my %is_on_lun = map { $_ => 1 } volumes_on("/dev/detour/$_[0]");

    return map { /(?:-|-snap_)vm--(\d+)--/ } grep { $is_on_lun{$_} } map { attribute($_, 'dm/name') }
        grep { attribute($_, 'inflight') =~ /[1-9]/ } map { s{.*/}{}r } glob '/sys/class/block/dm-*';
}

# The LUNs without a route for which a guest waits that HA would restart.
sub awaited_luns {
    my ($routes, $status) = @_;
    my %is_restarted = map { s/.*://r => 1 }
        grep { $status->{service_status}{$_}{state} eq 'started' } Detour::HA::running_here($status);

    return grep { $routes->{$_} eq 'none' && any { $is_restarted{$_} } waiting_guests($_) } sort keys %$routes;
}

# An announcement outlives its sender, so it counts only while it keeps changing.  That needs no common clock.
sub announced_routes {
    my ($memory, $clock_s) = @_;
    my $texts = PVE::Cluster::get_node_kv($KEY);
    my %routes;

    for my $node (keys %$texts) {
        my $seen = $memory->{seen}{$node} //= { text => $texts->{$node} };

        %$seen = (text => $texts->{$node}, changed_s => $clock_s) if $seen->{text} ne $texts->{$node};
        next if !defined $seen->{changed_s} || $clock_s - $seen->{changed_s} > $FRESH_S;
        $routes{$node} = eval { decode_json($texts->{$node})->{routes} };
    }
    return \%routes;
}

# Votes may be unequal, and a QDevice has some.
sub keeps_quorum {
    my (undef, $text) = attempt(qw(corosync-quorumtool -s));
    my ($total, $quorum, $own) = map { ($text =~ $_)[0] // die "corosync-quorumtool reports no votes\n" }
        qr/^Total votes:\s*(\d+)/m, qr/^Quorum:\s*(\d+)/m, qr/^\h*\S+\h+(\d+)\h.*\(local\)/m;

    return $total - $own >= $quorum;
}

# HA does not fence a node in maintenance mode, and node-is-off knows only an active LRM.
sub ha_obstacle {
    my ($status) = @_;
    my $node = PVE::INotify::nodename();
    my $lrm = eval { decode_json(read_file("/etc/pve/nodes/$node/lrm_status")) } // {};

    return 'HA is disarmed' if $status->{disarm};
    return 'HA has no active manager' if abs(time - ($status->{timestamp} // 0)) > $MANAGER_S;
    return 'HA does not watch this node' if !Detour::HA::takes_guests($status, $node)
        || any { ($lrm->{$_} // '') ne 'active' } qw(state mode);
    return '';
}

sub view_of {
    my ($status, $announced, @luns) = @_;
    my $members = PVE::Cluster::get_members() // {};
    my @others = grep { $_ ne PVE::INotify::nodename() } keys %$members;

    return {
        luns => \@luns, was_reset => scalar %{ Detour::HA::load('last-resort') },
        ha => ha_obstacle($status), keeps_quorum => @others > 1 && keeps_quorum(),
        others => { map {
            $_ => { online => $members->{$_}{online}, takes_guests => Detour::HA::takes_guests($status, $_), routes => $announced->{$_} }
        } @others },
    };
}

# ---- the service ---------------------------------------------------------------

# A client that leaves without its "V" stops the watchdog's updates, and the reset follows within 10 s.
# Source: watchdog-mux.c in pve-ha-manager.
sub reset_node {
    my @luns = @_;

    Detour::HA::save('last-resort', { luns => \@luns, time => time });
    Detour::HA::announce('err', "This node has no route to LUN @luns, unlike the others. It is reset, so that HA restarts its guests.");
    return if IO::Socket::UNIX->new(Peer => $WATCHDOG);
    my $error = $!;

    Detour::HA::save('last-resort', {});
    die "This node is not reset: $WATCHDOG: $error\n";
}

# has_lasted MEMORY NAME HOLDS CLOCK_S DELAY_S - call it in each step.
sub has_lasted {
    my ($memory, $name, $holds, $clock_s, $delay_s) = @_;

    delete $memory->{since_s}{$name} if !$holds;
    return $holds && $clock_s - ($memory->{since_s}{$name} //= $clock_s) >= $delay_s;
}

# step MEMORY CLOCK_S DELAY_S - MEMORY begins empty.  A step that fails or is late has seen nothing,
# so the delay begins again.
sub step {
    my ($memory, $clock_s, $delay_s) = @_;

    delete $memory->{since_s} if $clock_s - (delete $memory->{completed_s} // -$FRESH_S - 1) > $FRESH_S;
    my ($status, $routes) = (Detour::HA::status(), own_routes());

    PVE::Cluster::broadcast_node_kv($KEY, encode_json({ routes => $routes, stamp => "$$ $clock_s" }));
    my $announced = announced_routes($memory, $clock_s);
    my @luns = awaited_luns($routes, $status);
    my $obstacle = @luns ? obstacle(view_of($status, $announced, @luns)) : '';
    my $works = !any { $_ ne 'works' } values %$routes;

    Detour::HA::save('last-resort', {})
        if has_lasted($memory, 'works', $works, $clock_s, $delay_s) && %{ Detour::HA::load('last-resort') };
    delete $memory->{said} if $works;
    Detour::HA::announce('warning', "HA guests wait for LUN @luns, but this node is not reset: $obstacle.")
        if has_lasted($memory, 'waits', scalar @luns, $clock_s, $delay_s) && $obstacle && !$memory->{said}{$obstacle}++;
    if (has_lasted($memory, 'alone', @luns && !$obstacle, $clock_s, $delay_s)) {
        reset_node(@luns);
        delete $memory->{since_s};    # until the watchdog fires, the log must not contradict the reset
    }
    $memory->{completed_s} = $clock_s;
}

# The command of detour-last-resort.service.
sub watch {
    my $delay_s = Detour::HA::delay_s(@_);
    my ($memory, $last) = ({}, '');

    while (1) {
        eval { step($memory, clock_gettime(CLOCK_MONOTONIC), $delay_s) };
        warn $@ if $@ && $@ ne $last;
        $last = $@;
        sleep $INTERVAL_S;
    }
}

1;
