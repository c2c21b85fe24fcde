# SPDX-License-Identifier: BSD-3-Clause
# Ends a shutdown whose HA guests cannot migrate because of detour.
#
# The HA manager repeats a failed migration forever, to the same node.  So it is given
# other targets, or told to stop these guests until this node has booted again.
package Detour::Shutdown;

use strict;
use warnings;

use List::Util qw(any);

use Detour::HA;
use Detour::Nodes qw(ask_node online_nodes read_file run run_on);

my $INTERVAL_S = 10;
my $SETBACKS = 9;    # the manager begins a migration within three intervals
my $TRIES = 5;       # its lock is busy while all nodes boot

# For each storage, why this node refuses migrations, or "".
sub refusals {
    my $storages = Detour::HA::storages();

    return { map {
        $_ => PVE::Storage::Custom::DetourPlugin::refusal(
            PVE::Storage::Custom::DetourPlugin::luns($storages->{$_}))
    } keys %$storages };
}

# The refusals of each node that responds.
sub ask_refusals {
    return { map { my $node = $_; eval { $node => ask_node($node, 'refusals') } } online_nodes() };
}

# The storages of the type detour below the resource's disks.
sub storages_of {
    my ($resource) = @_;
    my ($all, $ours) = (PVE::Storage::config()->{ids}, Detour::HA::storages());
    my $file = $resource =~ s{^vm:}{qemu-server/}r =~ s{^ct:}{lxc/}r;
    my $settings = (read_file("/etc/pve/$file.conf") // '') =~ s/^\[.*//msr;

    return grep { $ours->{$_} } map { (($all->{$_} // {})->{base} // '') =~ s/:.*//r }
        $settings =~ /^(?!unused)\w+:\s*([^:\s]+):/mg;
}

# is_refused RESOURCE REFUSALS - by any node.
sub is_refused {
    my @storages = storages_of($_[0]);

    return any { my $reasons = $_; any { $reasons->{$_} } @storages } values $_[1]->%*;
}

# The state that the HA configuration asks for; "" if it lacks the resource.
sub requested_state {
    my ($type, $id) = split /:/, $_[0];
    my ($section) = (read_file('/etc/pve/ha/resources.cfg') // '') =~ /^$type: *$id\n((?:[ \t].*\n)*)/m
        or return '';

    return $section =~ /^\s+state\s+(?!enabled)(\S+)/m ? $1 : 'started';
}

# request ARGUMENT... - has ha-manager succeeded?
sub request {
    my $done = eval { run_on(PVE::INotify::nodename(), "ha-manager @_ failed", 'ha-manager', @_); 1 };

    warn $@ if !$done;
    return $done;
}

# The manager takes a target only for a guest that is not migrating yet.
sub choose_targets {
    my ($status) = @_;
    my $refusals = ask_refusals();
    my $turn = 0;

    delete $refusals->{$_}
        for grep { $_ eq PVE::INotify::nodename() || !Detour::HA::takes_guests($status, $_) } keys %$refusals;
    for my $resource (grep { is_refused($_, $refusals) } Detour::HA::running_here($status)) {
        my @storages = storages_of($resource);
        my @targets = grep {
            my $reasons = $refusals->{$_};
            !any { $reasons->{$_} // 'it lacks the storage' } @storages;
        } sort keys %$refusals or next;

        request(qw(crm-command migrate), $resource, $targets[$turn++ % @targets]);
    }
}

# Before the node's HA service stops.  The watch runs beside that stop.
sub prepare {
    local $Detour::Nodes::LIMIT_S = 60;
    my $status = Detour::HA::status();

    return if !Detour::HA::running_here($status) || !Detour::HA::storages()->%*;
    return if !Detour::HA::in_maintenance($status, PVE::INotify::nodename())
        && (read_file('/etc/pve/datacenter.cfg') // '') !~ /^ha:.*\bshutdown_policy=migrate\b/m;
    # A failed start of pve-guests.service also leads here.
    return if run('systemctl failed', qw(systemctl list-jobs --no-legend shutdown.target)) !~ /\bstart\b/;
    choose_targets($status);
    run('systemd-run failed', qw(systemd-run --no-block --unit detour-ha-shutdown),
        qw(--property DefaultDependencies=no /usr/sbin/detour-proxmox watch-shutdown));
}

# is_stuck SEEN SERVICE - call it with each sample; SEEN begins empty.  A migration
# that lasts, or waits for its turn, keeps its uid.
sub is_stuck {
    my ($seen, $service) = @_;
    my $continues = $service->{target} && $service->{uid} eq ($seen->{uid} // '');

    $seen->{uid} = $service->{uid};
    return !$continues && ++$seen->{setbacks} >= $SETBACKS;
}

# Other reasons than a refusal or an evacuation are left to Proxmox VE.  If this node
# is stalled too, the migrations succeed when the array is back.
sub stop_guests {
    my @resources = grep { requested_state($_) eq 'started' } @_ or return;

    return if Detour::HA::route() =~ /no_route|stalled/;
    if ((Detour::HA::load('evacuation')->{state} // '') !~ /asked|ours/) {
        my $refusals = ask_refusals();

        @resources = grep { is_refused($_, $refusals) } @resources or return;
    }
    Detour::HA::save('stopped', { map { $_ => 1 } @resources, keys Detour::HA::load('stopped')->%* });
    @resources = grep { request('set', $_, qw(--state stopped)) } @resources or return;
    Detour::HA::announce('warning', "These guests cannot migrate, and stop until this node has booted: @resources");
}

# It ends with the guests, or with the cluster file system.
sub watch {
    local $Detour::Nodes::LIMIT_S = 60;
    my %seen;

    while (1) {
        my $status = Detour::HA::status();
        my @resources = Detour::HA::running_here($status) or return;

        stop_guests(grep { is_stuck($seen{$_} //= {}, $status->{service_status}{$_}) } @resources);
        sleep $INTERVAL_S;
    }
}

# Once the node has booted and has quorum.  An administrator's later choice stays.
sub start_guests {
    my @left = sort keys Detour::HA::load('stopped')->%* or return;

    for my $try (1 .. $TRIES) {
        sleep $INTERVAL_S if $try > 1;
        @left = grep { requested_state($_) eq 'stopped' && !request('set', $_, qw(--state started)) } @left
            or last;
    }
    Detour::HA::save('stopped', {});
    Detour::HA::announce('err', "Start these guests, which this node's shutdown has stopped: @left") if @left;
}

1;
