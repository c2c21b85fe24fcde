# SPDX-License-Identifier: BSD-3-Clause
# Finds the nodes' addresses, and chooses the networks for redirected I/O.
package Detour::Network;

use strict;
use warnings;

use Errno qw(ECONNREFUSED EINPROGRESS ETIMEDOUT);
use IO::Select;
use IO::Socket::IP;
use JSON::PP;
use List::Util qw(all any head max min uniq);
use Socket qw(getaddrinfo getnameinfo inet_ntop inet_pton AF_INET AF_INET6 NI_NUMERICHOST SOCK_DGRAM SO_ERROR);
use Time::HiRes qw(time);

use Detour::Dialog qw(ask);
use Detour::Nodes qw(read_file run_on);

my $CHOSEN_MAX = 2;
my $CONNECT_S = 5;    # longer than the three ARP requests for an absent neighbour

# What else an interface carries, from the best choice to the worst.
my ($UNUSED, $COROSYNC_BACKUP, $COROSYNC_FIRST, $SAN) = 0 .. 3;
my @USES = ('', ', a further link of Corosync', ", Corosync's first link", ', the SAN');

sub family { return $_[0] =~ /:/ ? AF_INET6 : AF_INET }
sub bits { return unpack 'B*', inet_pton(family($_[0]), $_[0]) // '' }

# network CIDR - without its host bits; undef if it is invalid.
sub network {
    my ($address, $length) = $_[0] =~ m{^([\da-f.:]+)/(\d{1,3})\z}ai or return undef;
    my $bits = bits($address);

    return undef if $bits eq '' || $length > length $bits;
    substr($bits, $length) =~ tr/1/0/;
    return inet_ntop(family($address), pack 'B*', $bits) . '/' . ($length + 0);
}

# networks TEXT... - each is a list with commas.
sub networks {
    return map { network($_) // die "'$_' is not a network: write it like 10.0.1.0/24\n" }
        map { split /\s*,\s*/, $_ || ',', -1 } @_;
}

sub contains {
    my ($network, $address) = @_;

    return (network($network =~ s{^[^/]*}{$address}r) // '') eq $network;
}

# addresses_on NODE - for each: address, network, interface, and whether it is "steady".
sub addresses_on {
    my ($node) = @_;
    my $output = run_on($node, 'ip failed', qw(ip -json address));
    my $links = eval { decode_json(($output =~ /(.*)$/)[0]) } // die "node $node: ip listed no addresses\n";
    my @all;

    for my $link (@$links) {
        push @all, map { {
            address => $_->{local}, network => network("$_->{local}/$_->{prefixlen}"),
            interface => $link->{ifname},
            steady => !$_->{dynamic} && !$_->{secondary} && $link->{operstate} !~ /DOWN/,
        } } grep { $_->{scope} eq 'global' } $link->{addr_info}->@*;
    }
    return \@all;
}

# networks_on NODE ADDRESS... - the networks of those addresses that the node has.
sub networks_on {
    my ($node, @addresses) = @_;
    my %network_of = map { bits($_->{address}) => $_->{network} } addresses_on($node)->@*;

    return uniq map { $network_of{ bits($_) } // () } @addresses;
}

# address_in NETWORK ADDRESSES - a steady one if possible; or the empty list.
sub address_in {
    my ($network, $all) = @_;
    my @inside = grep { contains($network, $_->{address}) } @$all;

    return map { $_->{address} } head 1, (grep { $_->{steady} } @inside), @inside;
}

# ---- this node -----------------------------------------------------------------

sub resolve {
    my ($error, @found) = getaddrinfo($_[0], '', { socktype => SOCK_DGRAM });

    die "cannot resolve $_[0], so the use of the networks is unknown: add --network CIDR\n" if $error;
    return map { (getnameinfo($_->{addr}, NI_NUMERICHOST))[1] } @found;
}

# The addresses of Corosync's nodes and of the SAN's portals, each with its kind of use.
sub other_traffic {
    my $corosync = read_file('/etc/corosync/corosync.conf') // '';
    my %use;

    while ($corosync =~ /^\s*ring(\d)_addr\s*:\s*(\S+)/mg) {
        my ($link, $name) = ($1, $2);

        $use{$_} = $link ? $COROSYNC_BACKUP : $COROSYNC_FIRST for resolve($name);
    }
    for my $file (glob '/sys/class/{iscsi_connection/*/persistent_,nvme/*/}address') {
        $use{$1} = $SAN if (read_file($file) // '') =~ /^(?:traddr=)?([\da-f.:]+)/;
    }
    return \%use;
}

# The speeds in Mbit/s of the connected ports below an interface.  A bridge's own speed is that
# of its fastest member, and a guest's interface claims 10 Gbit/s.
sub port_speeds {
    my $dir = "/sys/class/net/$_[0]";

    return map { port_speeds(s{.*/lower_}{}r) } glob "$dir/lower_*" if !-e "$dir/device";
    return grep { $_ > 0 } 0 + (eval { read_file("$dir/speed") } || 0);
}

# This node's addresses, each with the "speed" of its slowest port; 0 if that is unknown.
sub own_addresses {
    return [map { +{ %$_, speed => min(port_speeds($_->{interface})) // 0 } }
        addresses_on(PVE::INotify::nodename())->@*];
}

# This node's steady addresses, each with the "use" and the "speed" of its interface.
sub candidates {
    my $all = own_addresses();
    my $traffic = other_traffic();
    my %use;

    for my $own (@$all) {
        $use{ $own->{interface} } = max $use{ $own->{interface} } // $UNUSED,
            map { $traffic->{$_} } grep { contains($own->{network}, $_) } keys %$traffic;
    }
    $_->{use} = $use{ $_->{interface} } for @$all;
    return [grep { $_->{steady} } @$all];
}

# connect_to [ADDRESS, PORT]... - all at once.  For each, 0 or the error's number.
sub connect_to {
    my $end = time + $CONNECT_S;
    my @attempts = map {
        my $socket = IO::Socket::IP->new(PeerHost => $_->[0], PeerPort => $_->[1], Blocking => 0);

        +{ socket => $socket, error => $! + 0 };
    } @_;

    return map {
        $_->{error} != EINPROGRESS ? $_->{error}
            : IO::Select->new($_->{socket})->can_write(max 0, $end - time) ? $_->{socket}->sockopt(SO_ERROR)
            : ETIMEDOUT;
    } @attempts;
}

# check_reachable FILTERED [ADDRESS, PORT, PEER]... - a refused connection proves that the address
# is reachable.  Behind a firewall that has no rule yet, a timeout proves nothing.
sub check_reachable {
    my ($filtered, @targets) = @_;

    for my $error (connect_to(@targets)) {
        my ($address, $port, $peer) = shift(@targets)->@*;

        next if !$error || $error == ECONNREFUSED || ($filtered && $error == ETIMEDOUT);
        local $! = $error;
        die "cannot reach $peer at $address, port $port ($!): correct that, or use another --network\n";
    }
}

# ---- the choice ----------------------------------------------------------------

sub port_text { return "$_[0]{interface}, " . ($_[0]{speed} ? $_[0]{speed} / 1000 . ' Gbit/s' : 'speed unknown') }

# describe ADDRESS OWN-ADDRESSES - with its interface and speed.
sub describe {
    my ($address, $all) = @_;
    my ($own) = grep { bits($_->{address}) eq bits($address) } @$all;

    return $own ? "$address (" . port_text($own) . ')' : $address;
}

sub migration_network {
    my ($cidr) = (read_file('/etc/pve/datacenter.cfg') // '') =~ /^migration:.*\bnetwork=([^,\s]+)/m;

    return network($cidr // '');
}

# shared_networks CANDIDATES... - those in which every node has an address of its own, best first.
sub shared_networks {
    my @nodes = @_;
    my (@shared, %taken);

    for my $network (uniq map { $_->{network} } $nodes[0]->@*) {
        my @members = map { head 1, grep { $_->{network} eq $network } @$_ } @nodes;

        next if uniq(map { $_->{address} } @members) < @nodes || $taken{ $members[0]{interface} }++;
        push @shared, {
            network => $network, use => max(map { $_->{use} } @members),
            speed => min(map { $_->{speed} } @members), interface => join('/', uniq map { $_->{interface} } @members),
        };
    }
    die "the nodes have no network in common: add --network CIDR\n" if !@shared;
    return sort { $a->{use} <=> $b->{use} || $b->{speed} <=> $a->{speed} || $a->{network} cmp $b->{network} } @shared;
}

# choose OPTIONS CANDIDATES... - one list for each node.  It returns the migration network,
# unless a node lacks it or has the SAN there.  Otherwise it makes a proposal, and asks.
sub choose {
    my ($options, @nodes) = @_;
    my $migration = migration_network();

    if ($migration && all { any { contains($migration, $_->{address}) && $_->{use} != $SAN } @$_ } @nodes) {
        print "Redirected I/O will use the migration network, $migration.\n";
        return $migration;
    }
    my @shared = shared_networks(@nodes);
    my @proposal = map { $_->{network} } head $CHOSEN_MAX, grep { $_->{use} == $shared[0]{use} } @shared;

    print "datacenter.cfg has no usable migration network. The nodes share these networks:\n",
        map { "  $_->{network}: " . port_text($_) . "$USES[$_->{use}]\n" } @shared;
    return @proposal if $options->{yes} || $options->{'dry-run'} || !-t STDIN;
    my $answer = ask('Networks for redirected I/O [' . join(', ', @proposal) . ']:');

    return $answer =~ /^y?$/ ? @proposal : networks($answer);
}

1;
