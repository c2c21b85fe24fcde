# SPDX-License-Identifier: BSD-3-Clause
# Examines all nodes for setup, and changes none.  It plans from what the nodes have, so the
# plan also continues an interrupted run, or adds a storage.
package Detour::Plan;

use strict;
use warnings;

use List::Util qw(first uniq);

use Detour::CA;
use Detour::Config qw($CONFIG addresses_of as_file hosts_of names_in numbers_of);
use Detour::Device qw(lun_link wwid_of);
use Detour::Network;
use Detour::Nodes qw(all_nodes call detourctl in_parallel is_on_node run_on);
use Detour::Proof;
use Detour::Storage qw(lvm_storage read_config);
use Detour::Survey;

my $LOOK_S = 300;
my $CLOCK_SLACK_S = 30;

# survey_nodes [STORAGE] - the survey of each node, with the LUNs of that storage.
sub survey_nodes {
    my ($storage) = @_;

    local $Detour::Nodes::LIMIT_S = $LOOK_S;
    return in_parallel([all_nodes()], sub {
        my ($node) = @_;

        run_on($node, "install detour's packages there", qw(detour-proxmox --help));
        my $survey = call($node, 'survey', $storage && is_on_node($storage, $node) ? $storage->{vgname} : ());

        die "Ansible writes detour.conf on node $node: change the inventory, and run the playbook\n"
            if $survey->{owner} eq 'ansible';
        return { %$survey, clock_offset_s => $survey->{time} - time };
    });
}

# check_members SURVEYS CONFIG... - all of their hosts are nodes.
sub check_members {
    my ($surveys, @configs) = @_;

    for my $host (grep { !$surveys->{$_} } map { names_in($_, 'host') } @configs) {
        die "$CONFIG has the host $host, which is not a node of this cluster: run detour-proxmox leave $host first\n";
    }
}

# The storage, with the nodes of all shared storages on its volume group.
sub find_storage {
    my ($name) = @_;
    my $storages = read_config()->{ids};
    my $storage = lvm_storage($storages, $name);
    my @siblings = grep { $_->{shared} && ($_->{vgname} // '') eq $storage->{vgname} } values %$storages;
    my @nodes = grep { my $node = $_; grep { is_on_node($_, $node) } @siblings } all_nodes();

    die "storage $name is not shared\n" if !$storage->{shared};
    die "the name detour-$name is taken by another storage\n"
        if $storages->{"detour-$name"} && $storages->{"detour-$name"}{type} ne 'detour';
    die "storage $name needs at least two nodes for a failover\n" if @nodes < 2;
    die "run this on a node of storage $name\n" if !grep { $_ eq PVE::INotify::nodename() } @nodes;
    return { vgname => $storage->{vgname}, nodes => { map { $_ => 1 } @nodes } };
}

# The survey of the node whose detour.conf has the most LUNs, if any node has the file.
sub most_advanced {
    my ($surveys) = @_;
    my @nodes = sort { keys $surveys->{$b}{config}->%* <=> keys $surveys->{$a}{config}->%* || $a cmp $b }
        grep { $surveys->{$_}{config} } keys %$surveys or return undef;
    my $best = $surveys->{ $nodes[0] };

    for my $node (@nodes) {
        die "the nodes $nodes[0] and $node have different hosts or numbers in $CONFIG\n"
            if numbers_of($surveys->{$node}{config}, '') ne numbers_of($best->{config}, '');
    }
    return $best;
}

# The link of each LUN, by name.  A new LUN is named after its alias, or else its storage.
sub name_luns {
    my ($plan, $config) = @_;
    my $here = PVE::INotify::nodename();
    my %seen = map { $_ => $plan->{surveys}{$_}{luns} } $plan->{nodes}->@*;
    my @links = sort keys $seen{$here}->%*;
    my %links;

    for my $node ($plan->{nodes}->@*) {
        die "volume group $plan->{group} is on different LUNs on $here and $node: compare pvs and multipath -ll\n"
            if "@links" ne join ' ', sort keys $seen{$node}->%*;
    }
    for my $link (@links) {
        my @known = uniq map { $_->{$link}{name} // () } values %seen;
        my @alias = grep { /^[a-z][\w.-]{0,39}\z/ai && !/^mpath[a-z]+$/ && $link !~ /-\Q$_\E$/ }
            $seen{$here}{$link}{alias};

        die "the nodes have different names for $link in $CONFIG\n" if @known > 1;
        my $name = $known[0] // first { !$links{$_} && !$config->{"lun $_"} }
            @alias, $plan->{storage}, map { "$plan->{storage}-$_" } 2 .. @links + keys %$config;

        $links{$name} = $link;
    }
    return \%links;
}

# The hosts as arguments for detourctl init.
sub new_hosts {
    my ($plan, @networks) = @_;
    my $nodes = $plan->{nodes};

    @networks = Detour::Network::choose($plan->{options}, map { call($_, 'networks') } @$nodes) if !@networks;
    return map {
        my ($node, $all) = ($_, Detour::Network::addresses_on($_));

        "$node=" . join ',', uniq map {
            (Detour::Network::address_in($_, $all))[0] // die "node $node has no address in $_\n"
        } @networks;
    } @$nodes;
}

sub check_old_hosts {
    my ($plan, $config, @networks) = @_;

    for my $node ($plan->{nodes}->@*) {
        my @addresses = addresses_of($config, $node)
            or die "node $node is not in $CONFIG: run detour-proxmox join $node first\n";

        for my $network (@networks) {
            grep { Detour::Network::contains($network, $_) } @addresses
                or die "node $node already uses @addresses: leave out --network, or run detour-proxmox remove first\n";
        }
    }
    check_members($plan->{surveys}, $config);
}

# draft TEXT ARGUMENT... - with the sections that detourctl init would append.
sub draft {
    my ($text, @arguments) = @_;

    $text =~ s/(?<=[^\n])\z/\n/;
    my $file = as_file($text);
    my $change = first { $_->{path} eq "$file" }
        detourctl(qw(init --dry-run --config), "$file", @arguments)->{files}->@*;

    return $text . join '', $change ? $change->{diff} =~ /^\+(?!\+\+ )(.*\n)/mg : ();
}

# Adds "luns", "config", and the "texts" of all hosts.  An existing file only gains sections.
sub plan_config {
    my ($plan, @networks) = @_;
    my $base = most_advanced($plan->{surveys});
    my $old = $base ? $base->{config} : {};
    my $links = name_luns($plan, $old);
    my @luns = sort keys %$links;
    my @new = grep { !$old->{"lun $_"} } @luns;
    my @cluster = map { ('--cluster', $_) } PVE::Cluster::get_clinfo()->{cluster}{name} // ();

    check_old_hosts($plan, $old, @networks) if $base;
    my $text = draft(
        $base ? Detour::Config::for_any_host($base->{text}) : ('', @cluster, new_hosts($plan, @networks)),
        map { "$_=$links->{$_}" } @new);

    for my $lun (@new) {
        $text = Detour::Config::with_lun_key($text, $lun, reserve => 'manual');
        $text = Detour::Config::with_lun_key($text, $lun, hosts => join ', ', $plan->{nodes}->@*)
            if all_nodes() > $plan->{nodes}->@*;
    }
    $plan->@{qw(luns links config)} = (\@luns, $links, Detour::Config::parse($text));
    for my $host (names_in($plan->{config}, 'host')) {
        my $has = $plan->{surveys}{$host};

        $plan->{texts}{$host} = !$has->{config} ? $text : join "\n", $has->{text},
            map { Detour::Config::lun_section($text, $_) } grep { !$has->{config}{"lun $_"} } @luns;
    }
}

# Going forward from the middle of a removal would reserve a LUN under direct writers.
sub check_luns {
    my ($plan) = @_;

    for my $lun ($plan->{luns}->@*) {
        my %is_host = map { $_ => 1 } hosts_of($plan->{config}, $lun);

        $is_host{$_} or die "LUN $lun lacks $_ in its hosts: run detour-proxmox join $_\n" for $plan->{nodes}->@*;
        for my $section (map { $_->{config} && $_->{config}{"lun $lun"} || () } values $plan->{surveys}->%*) {
            die "LUN $lun has fence = $section->{fence} in $CONFIG, but setup needs pr. "
                . "$Detour::Proof::WITHOUT_RESERVATIONS\n" if $section->{fence} ne 'pr';
            die "LUN $lun has reserve = never, as during a removal: complete detour-proxmox remove first\n"
                if $section->{reserve} eq 'never';
        }
    }
}

# Adds "uncertified".  Nodes that all have certificates keep them, whichever CA signed them.
sub plan_certificates {
    my ($plan) = @_;
    my @hosts = sort keys $plan->{texts}->%*;
    my $ours = Detour::CA::certificate();
    my @lacking = grep { !$plan->{surveys}{$_}{has_certificate} } @hosts;
    my $foreign = first {
        my $has = $plan->{surveys}{$_};

        $has->{ca} ? !$ours || !Detour::CA::is_same($ours, $has->{ca}) : $has->{has_certificate};
    } @hosts;

    die "node $foreign has certificates of another CA, but $lacking[0] has none: create one with "
        . "detour-pki, or delete /etc/detour/*.pem on every node\n" if $foreign && @lacking;
    # Without detour.conf, a certificate may be from a run that chose other addresses.
    $plan->{uncertified} = [$foreign ? () : sort(uniq(@lacking, grep { !$plan->{surveys}{$_}{config} } @hosts))];
    for my $node ($plan->{uncertified}->@*) {
        die "the clock of node $node differs from this node's, so certificates would be invalid: set it\n"
            if abs $plan->{surveys}{$node}{clock_offset_s} > $CLOCK_SLACK_S;
    }
}

# luns_in PLAN RESULT - the entries for the plan's LUNs in a result of detourctl check.
sub luns_in {
    my ($plan, $result) = @_;
    my %entry = map { $_->{lun} => $_ } $result->{luns}->@*;

    return map { $entry{$_} // die "detourctl check has not examined LUN $_\n" } $plan->{luns}->@*;
}

# is_fault FINDING - a failover would not work, and nobody has accepted that.  A second storage
# only gets a warning, because storages move onto detour one at a time.
sub is_fault {
    my ($finding) = @_;

    return 0 if ($finding->{name} // '') eq 'other-lun-queues';
    return $finding->{level} eq 'problem' || ($finding->{fault} && !$finding->{accepted});
}

# check_movable NODE LUN... - each is an entry in the result of the step rehearse.
sub check_movable {
    my ($node, @luns) = @_;

    die "node $node: LUN $_->{lun} has users that LVM cannot move: " . join(', ', $_->{immovable}->@*) . "\n"
        for grep { $_->{immovable}->@* } @luns;
}

# describe FINDING... - each has a "node".  Equal findings of several nodes share a line.
sub describe {
    my %nodes;

    push $nodes{"$_->{about}: $_->{text} $_->{advice}"}->@*, $_->{node} for @_;
    return map { 'on ' . join(', ', $nodes{$_}->@*) . ": $_" } sort keys %nodes;
}

# Adds "accepted" by node, "warnings", "notes", and the LUNs that are "unproven".
sub rehearse {
    my ($plan, @accepted) = @_;
    my %is_accepted = map { $_ => 1 } @accepted;
    my (@faults, %found);
    my $results = in_parallel($plan->{nodes}, sub {
        my $result = call(@_, 'rehearse', $plan->{texts}{ $_[0] });

        print "Checked $_[0].\n";
        return $result;
    });

    for my $node ($plan->{nodes}->@*) {
        my $result = $results->{$node};

        for my $finding (map { +{ %$_, node => $node } } $result->{findings}->@*) {
            my $name = $finding->{name} // '';

            $found{$name} = 1;
            push $plan->{accepted}{$node}->@*, $name if $is_accepted{$name};
            push $plan->{notes}->@*, $finding if $finding->{level} eq 'note' && $finding->{about} eq 'driver';
            next if $finding->{level} eq 'note';
            push @{ is_fault($finding) && !$is_accepted{$name} ? \@faults : $plan->{warnings} }, $finding;
        }
        for my $lun (luns_in($plan, $result)) {
            check_movable($node, $lun);
            $plan->{unproven}{ $lun->{lun} } = 1
                if $lun->{array} eq 'unfit' || ($node eq PVE::INotify::nodename() && $lun->{array} ne 'fit');
        }
    }
    $_->{advice} .= " To proceed anyway, add --accept $_->{name}." for grep { $_->{name} } @faults;
    $_->{advice} .= " $Detour::Proof::WITHOUT_RESERVATIONS." for grep { $_->{advice} =~ /fence = drain/ } @faults;
    die join("\n  ", 'this cluster would not survive the loss of its paths:', describe(@faults)) . "\n" if @faults;
    $_ ne '' && $found{$_} or die "no node has a finding named '$_' in the first check: leave out that "
        . "--accept. For a finding of a later step, run detourctl accept on its node\n" for @accepted;
}

# check_spare DEVICE - its link.  No node uses it.
sub check_spare {
    my ($spare) = @_;

    die "the spare LUN '$spare' does not exist on this node\n" if !-e $spare;
    my $link = lun_link($spare) // die "the spare $spare is neither a multipath device nor an NVMe namespace\n";

    call($_, 'check_spare', $link) for all_nodes();
    return $link;
}

# Adds "spares" and their "wwids".
# A validated array needs none, so its spare may be gone by the next run.
sub plan_proof {
    my ($plan, @spares) = @_;
    my ($unproven) = sort keys $plan->{unproven}->%* or return;

    die "the array of LUN $unproven has not passed its validation: add --spare DEVICE, an empty LUN of "
        . "that array\n" if !@spares;
    for my $spare (grep { !m{^iscsi://} } @spares) {
        my $link = -e $spare && lun_link($spare) || '';

        die "the spare $spare holds storage $plan->{storage}: use an empty LUN\n"
            if grep { $_ eq $link } values $plan->{links}->%*;
        $plan->{wwids}{$spare} = wwid_of(check_spare($spare));
    }
    $plan->{spares} = [uniq @spares];
}

# make OPTIONS STORAGE - the plan; or it dies with the reason against it.
sub make {
    my ($options, $name) = @_;
    my @networks = Detour::Network::networks(($options->{network} // [])->@*);
    my $storage = find_storage($name);
    my $plan = {
        storage => $name, group => $storage->{vgname}, nodes => [sort keys $storage->{nodes}->%*],
        options => $options, warnings => [], notes => [], spares => [], unproven => {},
    };

    local $Detour::Nodes::LIMIT_S = $LOOK_S;
    print "Checking the nodes @{[ join ', ', all_nodes() ]}.\n";
    $plan->{surveys} = survey_nodes($storage);
    die "a removal was interrupted: repeat that remove or retire first\n"
        if grep { $_->{removal} } values $plan->{surveys}->%*;
    die "$_ has only partly left: repeat detour-proxmox leave $_ first\n"
        for map { keys(($_->{leaving} // {})->%*) } values $plan->{surveys}->%*;
    plan_config($plan, @networks);
    check_luns($plan);
    Detour::Survey::check_moved($plan->{luns}->@*);
    plan_certificates($plan);
    rehearse($plan, map { split /\s*,\s*/, $_ || ',', -1 } ($options->{accept} // [])->@*);
    plan_proof($plan, ($options->{spare} // [])->@*);
    $plan->{networks} = [uniq map { Detour::Network::networks_on($_, addresses_of($plan->{config}, $_)) }
        sort keys $plan->{texts}->%*];
    return $plan;
}

1;
