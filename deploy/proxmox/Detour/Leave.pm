# SPDX-License-Identifier: BSD-3-Clause
# The command leave: takes a living or a dead node out of detour, while the others' guests run.
#
# No node forgets it before its writes have completed or been fenced.  Afterwards, a guest's start
# would no longer wait for them.
package Detour::Leave;

use strict;
use warnings;

use List::Util qw(all first uniq);

use Detour::CA;
use Detour::Config qw($CONFIG hosts_of luns_of names_in proxies_of);
use Detour::Dialog qw(each_node follow_plan);
use Detour::Network;
use Detour::Nodes qw(call);
use Detour::Plan;
use Detour::Storage qw(read_config);

# member_of PLAN LUN - a remaining node that has the LUN.
sub member_of {
    my ($plan, $lun) = @_;

    return first { grep { $_ eq $lun } luns_of($plan->{surveys}{$_}{config}, $_) } $plan->{others}->@*;
}

sub withdraw {
    my ($plan) = @_;

    each_node([$plan->{node}], sub { call(@_, 'withdraw'); return 'detour is stopped' });
}

# A node without detour.conf, as in an interrupted setup, has no proxy that could answer.
sub await_gone {
    my ($plan) = @_;
    my $surveys = $plan->{surveys};

    for my $lun (luns_of($plan->{config}, $plan->{node})) {
        my @idle = grep { $surveys->{$_} && !$surveys->{$_}{config} } hosts_of($plan->{config}, $lun);

        call(member_of($plan, $lun) // next, 'await_gone', $lun, uniq($plan->{node}, @idle));
        print "LUN $lun: no peer holds a write of $plan->{node}\n";
    }
}

sub dismiss {
    my ($plan) = @_;

    each_node($plan->{others}, sub { call(@_, 'dismiss', $plan->{node}); return "$plan->{node} is no longer a peer" });
}

sub prune {
    my ($plan) = @_;

    for my $lun (grep { $plan->{config}{"lun $_"}{fence} eq 'pr' } names_in($plan->{config}, 'lun')) {
        print call(member_of($plan, $lun) // next, 'prune', $lun) ? "LUN $lun: $plan->{node} has no key\n"
            : "LUN $lun is not reserved, so keys stay: if you reserve it, run detourctl prune $lun\n";
    }
}

sub revoke {
    my ($plan) = @_;
    my ($node, $surveys) = $plan->@{qw(node surveys)};

    Detour::CA::revoke($node, { map { $_ => $surveys->{$_}{config}{self} } $plan->{others}->@* });
    call($node, 'remove_certificates') if $surveys->{$node} && trust_our_ca($surveys->{$node});
}

# trust_our_ca SURVEY...
sub trust_our_ca {
    my $ours = Detour::CA::certificate();

    return $ours && all { $_->{ca} && Detour::CA::is_same($ours, $_->{ca}) } @_;
}

# A node that has only lost Corosync, or that pvecm has deleted, may still run its guests.
sub check_off {
    my ($plan) = @_;
    my $node = $plan->{node};

    die "$node is not online in this cluster, but its detour-proxy responds: power it off, or bring it back\n"
        if grep { !$_ } Detour::Network::connect_to(proxies_of($plan->{config}, $node));
}

# Its "config" has the node, if any still has.  Once it "is_gone", some nodes have forgotten it.
sub make_plan {
    my ($node) = @_;
    my $here = PVE::INotify::nodename();
    my $surveys = Detour::Plan::survey_nodes();
    my @others = grep { $_ ne $node && $surveys->{$_}{config} } sort keys %$surveys;

    die "a removal was interrupted: repeat that remove or retire first\n" if grep { $_->{removal} } values %$surveys;
    die "run this on another node, which has detour\n" if !grep { $_ eq $here } @others;
    my ($knowing) = sort { keys %$b <=> keys %$a } grep { $_->{"host $node"} } map { $surveys->{$_}{config} } @others;
    my $has_begun = grep { $surveys->{$_}{leaving}{$node} } @others;
    my $plan = {
        node => $node, surveys => $surveys, others => \@others, config => $knowing // $surveys->{$here}{config},
        runs_detour => $surveys->{$node} && $surveys->{$node}{config}, is_gone => $has_begun || !$knowing,
        has_our_ca => scalar trust_our_ca($surveys->@{@others}),
    };

    die "$CONFIG has no host '$node'\n" if !$knowing && !$has_begun && !$plan->{runs_detour};
    $plan->{storages} = [Detour::Storage::protected_on(read_config()->{ids}, names_in($plan->{config}, 'lun'))];
    check_off($plan) if !$surveys->{$node};
    call($node, 'check_vacant', $plan->{storages}->@*) if $plan->{runs_detour};
    call($_, 'check_dismissable', $node) for @others;
    return $plan;
}

# leave OPTIONS NODE
sub leave {
    my ($options, $node) = @_;
    my $plan = make_plan($node);
    my $config = $plan->{config};
    my $is_online = $plan->{surveys}{$node};

    print "Warning: LUN $_ will have one host, and so no failover.\n"
        for grep { hosts_of($config, $_) == 2 } luns_of($config, $node);
    follow_plan(
        $options, $is_online ? "Take $node off detour?" : "Is $node powered off, and will it stay off until it is reinstalled?",
        sub { 'To continue, repeat this command.' },
        $plan->{runs_detour} ? ["Deactivate the volumes and stop detour on $node", sub { withdraw($plan) }] : (),
        $plan->{is_gone} ? () : ["Fence $node, and wait for its writes", sub { await_gone($plan) }],
        ["Restart detour without $node, one node at a time, which pauses guests briefly", sub { dismiss($plan) }],
        ["Remove the keys of $node", sub { prune($plan) }],
        $plan->{has_our_ca} ? ["Revoke the certificate of $node", sub { revoke($plan) }] : (),
    ) or return;
    call($_, 'end_leave', $node) for $plan->{others}->@*;
    print "\n$node has left detour. Unless it joins again, unmap these LUNs from $node on the array:\n";
    print "  $_: ", $config->{"lun $_"}{device}, "\n" for names_in($config, 'lun');
    print "Revoke its certificate with your CA, and copy the new CRL to all nodes.\n" if !$plan->{has_our_ca};
    print "Run pvecm delnode $node once it is off, or take it out of the nodes of these storages: "
        . join(', ', $plan->{storages}->@*) . "\n" if (PVE::Cluster::get_members() // {})->{$node} && $plan->{storages}->@*;
}

1;
