# SPDX-License-Identifier: BSD-3-Clause
# What evacuation, shutdown and the last resort read from Proxmox VE's HA manager, and record.
package Detour::HA;

use strict;
use warnings;

use JSON::PP;

use Detour::Nodes qw(is_on_node read_file run);

our $STATE = '/var/lib/detour-proxmox';

# The manager's node_status, node_request and service_status.  It dies without the
# cluster file system, so that no caller takes that for a change.
sub status {
    PVE::Cluster::cfs_update(1);
    return decode_json(PVE::Cluster::get_config('ha/manager_status') || '{}');
}

# in_maintenance STATUS NODE - it is requested, and may not have begun.
sub in_maintenance { return $_[0]{node_request}{ $_[1] }{maintenance} }

# takes_guests STATUS NODE
sub takes_guests { return ($_[0]{node_status}{ $_[1] } // '') eq 'online' && !in_maintenance(@_) }

# running_here STATUS - the resources of this node that run or are about to, like "vm:100".
sub running_here {
    my $services = $_[0]{service_status} // {};

    return grep {
        $services->{$_}{node} eq PVE::INotify::nodename()
            && $services->{$_}{state} =~ /start|migrate|relocate|freeze/
    } sort keys %$services;
}

# This node's storages of the type detour, by name, unless their users are disabled.
sub storages {
    my $all = PVE::Storage::config()->{ids};
    my @bases = map { ($_->{base} // '') =~ /^([^:]+):/ }
        grep { !$_->{disable} && is_on_node($_, PVE::INotify::nodename()) } values %$all;

    return { map { $_ => $all->{$_} } grep { $all->{$_} && $all->{$_}{type} eq 'detour' } @bases };
}

# This node's worst route to them, as in the storage plugin.
sub route {
    return PVE::Storage::Custom::DetourPlugin::route(
        map { PVE::Storage::Custom::DetourPlugin::luns($_) } values storages()->%*);
}

# delay_s MINUTES - a service's argument.
sub delay_s {
    my ($minutes) = @_;

    die "the delay is a number of minutes from 1 to 9999, not $minutes\n" if $minutes !~ /^[1-9]\d{0,3}\z/a;
    return $minutes * 60;
}

# announce PRIORITY TEXT - in the cluster log and the journal.
sub announce {
    PVE::SafeSyslog::initlog('detour');
    PVE::Cluster::log_msg($_[0], 'root@pam', $_[1]);
}

# load NAME, save NAME HASH - a record that outlives a reboot or a reset.
sub load {
    my $record = eval { decode_json(read_file("$STATE/$_[0].json")) };

    return ref $record eq 'HASH' ? $record : {};
}

sub save {
    mkdir $STATE;
    PVE::Tools::file_set_contents("$STATE/$_[0].json", encode_json($_[1]));
    run('sync failed', 'sync', "$STATE/$_[0].json", $STATE);
}

1;
