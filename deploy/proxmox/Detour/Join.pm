# SPDX-License-Identifier: BSD-3-Clause
# Sets detour up on a new node, from a node that has it.  Every step can be repeated.
package Detour::Join;

use strict;
use warnings;

use List::Util qw(uniq);

use Detour::CA;
use Detour::Config qw($CONFIG addresses_of config_of hosts_of luns_of names_in numbers_of);
use Detour::Firewall;
use Detour::Network;
use Detour::Nodes qw(ask_nodes call copy has_file is_on_node read_file run_on write_on);
use Detour::Plan;
use Detour::Proof;
use Detour::Storage;
use Detour::Survey;

sub check_numbers {
    my ($leave_out, @nodes) = @_;
    my $ours = numbers_of(config_of(PVE::INotify::nodename()), $leave_out);

    for my $node (@nodes) {
        die "node $node has other hosts or numbers in $CONFIG than this node ($ours)\n"
            if numbers_of(config_of($node), $leave_out) ne $ours;
    }
}

# The LUNs that the node will have: those for all hosts, and those with a list of hosts that
# hold one of its storages.
sub luns_for {
    my ($node, $config) = @_;
    my $storages = Detour::Storage::read_config()->{ids};
    my $text = read_file($CONFIG);
    my (@unlisted, @listed);

    for my $lun (names_in($config, 'lun')) {
        if (!Detour::Config::lists_hosts($text, $lun)) {
            push @unlisted, $lun;
        } elsif (grep { is_on_node($storages->{$_}, $node) } Detour::Storage::protected_on($storages, $lun)) {
            push @listed, $lun;
        }
    }
    return (\@unlisted, \@listed);
}

# A node that cannot use its LUNs must not become a peer.
sub check_luns {
    my ($node, $argument, $config, @names) = @_;
    my @luns = grep { m{=/dev/} } map { "$_=" . $config->{"lun $_"}{device} } @names;

    run_on($node, 'it cannot use the LUNs', qw(detourctl init --dry-run), $argument, @luns) if @luns;
}

# rehearse NODE ARGUMENT HAS-CONFIG LISTED-LUN... - the checks of setup, with the planned detour.conf.
sub rehearse {
    my ($node, $argument, $has_config, @listed) = @_;
    my $text = Detour::Config::for_any_host(Detour::Plan::draft(read_file($CONFIG), $argument));
    my $config = Detour::Config::parse($text);

    die "node $node has a $CONFIG with other hosts or numbers: run detour-proxmox leave $node first\n"
        if $has_config && numbers_of(config_of($node), '') ne numbers_of($config, '');
    $text = Detour::Config::with_lun_key($text, $_, hosts => join ', ', uniq(hosts_of($config, $_), $node)) for @listed;
    my $result = call($node, 'rehearse', $text);

    Detour::Plan::check_movable($node, $result->{luns}->@*);
    print "Warning $_\n" for Detour::Plan::describe(
        map { +{ %$_, node => $node } } grep { $_->{level} ne 'note' } $result->{findings}->@*);
}

# The node's addresses in the networks that this node uses for its peers.
sub find_addresses {
    my ($node, $config) = @_;
    my $here = PVE::INotify::nodename();
    my @networks = Detour::Network::networks_on($here, addresses_of($config, $here));
    my @found = map { Detour::Network::address_in($_, Detour::Network::addresses_on($node)) } @networks;

    die "node $node lacks an address in a peer network of this node: add it, or write NODE=ADDRESS\n"
        if !@found || @found < @networks;
    return join ',', @found;
}

sub start_node {
    my ($node) = @_;
    my @units = qw(detour-proxy detour-health);
    my @luns = luns_of(config_of($node), $node);

    push @units, grep { system(qw(systemctl --quiet is-enabled), $_) == 0 } qw(detour-evacuate detour-last-resort);
    push @units, map { "detour-plugin\@$_" } @luns;
    run_on($node, 'the reload failed', qw(systemctl try-reload-or-restart detour-proxy detour-health));
    run_on($node, 'detour does not start', qw(systemctl enable --now), @units);
    print "node $node: $_\n" for @luns ? call($node, 'move', @luns)->@* : ();
    print "node $node: detour is set up\n";
}

# add_node NODE[=ADDRESSES] [CA-DIRECTORY]
sub add_node {
    my ($argument, $ca) = @_;
    my ($new, $addresses) = $argument =~ /^(\w[\w.-]*)(?:=([\da-f.:,]+))?\z/ai
        or die "write NODE=ADDRESS, with commas between the node's addresses for peers\n";
    my $here = PVE::INotify::nodename();
    my $owners = ask_nodes('owner');
    my @old = grep { $_ ne $new && $owners->{$_} } sort keys %$owners;

    die "$new is not a node of this cluster: run pvecm add there first\n" if !defined $owners->{$new};
    die "run this on another node, which has detour\n" if $new eq $here || !$owners->{$here};
    die "Ansible writes detour.conf: add $new to the inventory, and run the playbook\n"
        if grep { $_ eq 'ansible' } values %$owners;

    my $config = config_of($here);
    my $files = $config->{self};

    $addresses //= find_addresses($new, $config);
    $argument = "$new=$addresses";
    check_numbers($new, @old);
    run_on($_, "$new cannot be added", qw(detourctl init --dry-run), $argument) for @old;
    # A mistyped address would end up in every detour.conf and in the certificate.
    my @networks = map {
        (Detour::Network::networks_on($new, $_))[0] // die "node $new does not have the address $_\n"
    } split /,/, $addresses;
    my ($unlisted, $listed) = luns_for($new, $config);

    check_luns($new, $argument, $config, @$unlisted, @$listed);
    rehearse($new, $argument, $owners->{$new}, @$listed);
    call($_, 'check_local') for @old;
    if (!has_file($new, $files->{cert}) || Detour::CA::is_revoked($new)) {
        die "node $new has no $files->{cert}: create it, or name the CA's directory\n"
            if !defined $ca && !Detour::CA::certificate();
        Detour::CA::certify($ca, $new, $files, split /,/, $addresses);
    }
    Detour::Firewall::allow($config, @networks) if Detour::Firewall::has_our_rules();
    # The peers must know the node before its keys appear on a LUN.
    for my $node (@old) {
        run_on($node, "$new was not added", qw(detour-proxmox init), $argument);
        call($node, 'admit', $new, @$listed) if @$listed;
        run_on($node, 'the reload failed; it needs local routes', qw(systemctl try-reload-or-restart),
            qw(detour-proxy detour-health detour-plugin@* detour-vhost@*));
        print "node $node: $new is a peer\n";
    }
    copy($new, $_) for grep { $_ && -f && !has_file($new, $_) } $files->@{qw(ca crl)}, $Detour::Survey::ACCEPTED;
    write_on($new, $CONFIG, Detour::Config::for_any_host(read_file($CONFIG))) if !$owners->{$new};
    call($new, 'admit', $new, @$listed) if @$listed;
    Detour::Proof::share($config, $new);
    check_numbers('', @old, $new);
    start_node($new);
}

1;
