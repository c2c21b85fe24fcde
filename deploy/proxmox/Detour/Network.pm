# SPDX-License-Identifier: BSD-3-Clause
# Finds the nodes' addresses, and chooses the networks for redirected I/O.
package Detour::Network;

use strict;
use warnings;

use IO::Socket::IP;
use JSON::PP;
use List::Util qw(head max min uniq);
use Socket qw(getaddrinfo getnameinfo inet_ntop inet_pton AF_INET AF_INET6 NI_NUMERICHOST SOCK_DGRAM);

use Detour::Nodes qw(read_file run_on);

my $CHOSEN_MAX = 2;
my $CONNECT_S = 5;    # longer than the three ARP requests for an absent neighbour

# What else an interface carries, from the best choice to the worst.
my ($UNUSED, $COROSYNC_BACKUP, $COROSYNC_FIRST, $SAN) = 0 .. 3;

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

# This node's steady addresses, each with the "use" and the "speed" of its interface.
sub candidates {
    my $all = addresses_on(PVE::INotify::nodename());
    my $traffic = other_traffic();
    my %use;

    for my $own (@$all) {
        $use{ $own->{interface} } = max $use{ $own->{interface} } // $UNUSED,
            map { $traffic->{$_} } grep { contains($own->{network}, $_) } keys %$traffic;
    }
    for my $own (@$all) {
        $own->{use} = $use{ $own->{interface} };
        # Virtual interfaces report no speed, and rank last.
        $own->{speed} = 0 + (eval { read_file("/sys/class/net/$own->{interface}/speed") } || 0);
    }
    return [grep { $_->{steady} } @$all];
}

# A refused connection proves that the address is reachable.  Behind a firewall that has
# no rule yet, a timeout proves nothing.
sub check_reachable {
    my ($peer, $address, $port, $filtered) = @_;

    return if IO::Socket::IP->new(PeerHost => $address, PeerPort => $port, Timeout => $CONNECT_S);
    return if $!{ECONNREFUSED} || ($filtered && $!{ETIMEDOUT});
    die "cannot reach $peer at $address, port $port ($!): correct that, or use another --network\n";
}

# ---- the choice ----------------------------------------------------------------

# choose CANDIDATES... - one list for each node.  Of the networks in which every node has an
# address of its own, it returns the fastest of those with the least other use.
sub choose {
    my @nodes = @_;
    my (@shared, %taken);

    for my $network (uniq map { $_->{network} } $nodes[0]->@*) {
        my @members = map { head 1, grep { $_->{network} eq $network } @$_ } @nodes;

        next if uniq(map { $_->{address} } @members) < @nodes || $taken{ $members[0]{interface} }++;
        push @shared, {
            network => $network, use => max(map { $_->{use} } @members),
            speed => min(map { $_->{speed} } @members),
        };
    }
    die "the nodes have no network in common: add --network CIDR\n" if !@shared;

    my $best = min map { $_->{use} } @shared;

    return map { $_->{network} } head $CHOSEN_MAX,
        sort { $b->{speed} <=> $a->{speed} || $a->{network} cmp $b->{network} }
        grep { $_->{use} == $best } @shared;
}

1;
