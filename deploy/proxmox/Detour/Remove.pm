# SPDX-License-Identifier: BSD-3-Clause
# The command remove: takes LUNs off detour while their guests run, also after a setup or a
# removal that has stopped halfway.
#
# The reservation goes before any volume moves back.  The proxies serve until all have moved.
package Detour::Remove;

use strict;
use warnings;

use List::Util qw(first uniq);

use Detour::CA;
use Detour::Config qw(luns_of names_in);
use Detour::Dialog qw(each_node follow_plan);
use Detour::Firewall;
use Detour::Nodes qw(call);
use Detour::Plan;
use Detour::Storage qw(disable lvm_storage read_config);
use Detour::Survey;

# served PLAN NODE - the plan's LUNs that the node has, or had before this removal.
sub served {
    my ($plan, $node) = @_;
    my $survey = $plan->{surveys}{$node};
    my %has = map { $_ => 1 } luns_of(($survey->{removal} // $survey)->{config} // {}, $node);

    return grep { $has{$_} } $plan->{luns}->@*;
}

# once_for_each_lun PLAN CODE - CODE gets a node and a LUN that has keys.
sub once_for_each_lun {
    my ($plan, $action) = @_;
    my %done;

    for my $node ($plan->{nodes}->@*) {
        my $survey = $plan->{surveys}{$node};
        my $config = ($survey->{removal} // $survey)->{config};

        $action->($node, $_) for grep { $config->{"lun $_"}{fence} eq 'pr' && !$done{$_}++ } served($plan, $node);
    }
}

sub unreserve {
    my ($plan) = @_;

    each_node($plan->{nodes}, sub { call(@_, 'stop_reserving', served($plan, @_)); return });
    once_for_each_lun($plan, sub {
        my ($node, $lun) = @_;

        call($node, 'unreserve', $lun);
        print "LUN $lun: not reserved\n";
    });
}

# A protected storage starts no guest without detour's devices, so it goes back first.
sub move_back {
    my ($plan) = @_;

    if ($plan->{is_last}) {
        Detour::Storage::disable_everything();
    } elsif (my @storages = Detour::Storage::protected_on(read_config()->{ids}, $plan->{luns}->@*)) {
        disable(@storages);
    }
    each_node($plan->{nodes}, sub {
        my @luns = served($plan, @_) or return;

        call(@_, 'move_back', @luns);
        return 'its volumes use the LUNs directly';
    });
}

sub release {
    my ($plan) = @_;

    each_node($plan->{nodes}, sub { call(@_, 'retire', $plan->{luns}->@*); return });
    once_for_each_lun($plan, sub { call($_[0], 'release', $_[1]); print "LUN $_[1]: no keys are left\n" });
    each_node($plan->{nodes}, sub { call(@_, 'end_removal'); return });
}

# Certificates of the administrator's own CA stay.
sub clean_up {
    my ($plan) = @_;
    my $surveys = $plan->{surveys};

    Detour::Firewall::remove_rules();
    my $ours = Detour::CA::certificate() or return;

    each_node([grep { $surveys->{$_}{ca} && Detour::CA::is_same($ours, $surveys->{$_}{ca}) } sort keys %$surveys],
        sub { call(@_, 'remove_certificates'); return });
    Detour::CA::destroy();
}

# A node has the record of a removal only when the volumes of all nodes have moved back.
sub make_plan {
    my ($name) = @_;
    my $storages = read_config()->{ids};
    my $surveys = Detour::Plan::survey_nodes(defined $name ? lvm_storage($storages, $name) : ());
    my @configs = map { $_->{config} // () } values %$surveys;
    my @all = uniq map { names_in($_, 'lun') } @configs;
    my $record = first { $_ } map { $_->{removal} } values %$surveys;
    my @asked = !defined $name ? @all : map { $_->{name} // () } map { values(($_->{luns} // {})->%*) } values %$surveys;
    my %goes = map { $_ => 1 } $record ? $record->{luns}->@* : @asked;
    my $plan = {
        surveys => $surveys, luns => [sort keys %goes], has_moved => !!$record,
        nodes => [grep { $surveys->{$_}{config} || $surveys->{$_}{removal} } sort keys %$surveys],
        is_last => !grep({ !$goes{$_} } @all), has_more => !!grep({ !$goes{$_} } @asked),
    };

    Detour::Plan::check_members($surveys, @configs) if !$record;
    for my $other (defined $name ? Detour::Storage::protected_on($storages, keys %goes) : ()) {
        die "storage $other is on the same LUN: run detour-proxmox disable $other first\n"
            if $storages->{$other}{vgname} ne $storages->{$name}{vgname};
    }
    Detour::Survey::check_moved(keys %goes) if %goes && !$plan->{is_last};
    call($_, 'check_removable', served($plan, $_)) for $record ? () : $plan->{nodes}->@*;
    return $plan;
}

# remove OPTIONS [STORAGE]
sub remove {
    my ($options, $name) = @_;
    my $plan = make_plan($name);
    my $luns = join ', ', $plan->{luns}->@*;
    my @stages;

    push @stages, ["Remove the reservation of $luns", sub { unreserve($plan) }],
        ['Restore LVM and multipath, and move the volumes back, one node at a time', sub { move_back($plan) }]
        if $luns && !$plan->{has_moved};
    push @stages, ["Stop serving $luns, and remove the keys", sub { release($plan) }] if $luns;
    push @stages, ['Delete the certificates, the CA and the firewall rules', sub { clean_up($plan) }]
        if $plan->{is_last} && (Detour::CA::certificate() || Detour::Firewall::has_our_rules());
    return print 'nothing to do: detour is not set up', defined $name ? " for storage $name\n" : "\n" if !@stages;

    follow_plan($options, 'The guests keep running, but lose their failover. Continue?',
        sub { 'To continue, repeat this command.' }, @stages) or return;
    return remove(@_) if $plan->{has_more};
    print $plan->{is_last} ? "\ndetour is removed. Its packages can be uninstalled.\n" : "\ndetour no longer serves $luns.\n";
}

1;
