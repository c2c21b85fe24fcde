# SPDX-License-Identifier: BSD-3-Clause
# The command retire: empties LUNs while the guests run, takes them off detour, and removes their
# devices, so that the array can unmap them.  It plans from what the nodes have, so it can be repeated.
package Detour::Retire;

use strict;
use warnings;

use List::Util qw(first min uniq);

use Detour::Config qw($CONFIG names_in);
use Detour::Device qw(lun_link wwid_of);
use Detour::Dialog qw(each_node follow_plan);
use Detour::Nodes qw(ask_nodes call in_parallel read_file);
use Detour::Plan;
use Detour::Remove;
use Detour::Storage qw(read_config update_storages);
use Detour::Survey;
use Detour::Volumes qw(device_name guests_of node_of);

sub volumes_of { return uniq $_[0]{interrupted}->@*, sort keys $_[0]{ranges}->%* }
sub mib { return int($_[0] / (1 << 20)) }

# open_counts PLAN - by node, those of its active device-mapper devices.
sub open_counts { return in_parallel($_[0]{nodes}, sub { call(@_, 'open_counts') }) }

# choose_node GROUP VOLUME GUESTS OPEN-COUNTS - the only node that may write to it; undef if there is none.
sub choose_node {
    my ($group, $volume, $guests, $counts) = @_;
    my %has_guest = map { node_of($_) => 1 } @$guests;
    my @users = grep { $has_guest{$_} || $counts->{$_}{ device_name($group, $volume) } } sort keys %$counts;

    die "volume $volume is in use on " . join(' and ', @users) . ", so a move would lose writes: "
        . "wait for its migration, or bring all of its guests and other users to one node\n" if @users > 1;
    return $users[0];
}

sub move {
    my ($plan, $group, $volume) = @_;
    my $extents = 0;

    do {
        my $guests = guests_of($volume)->{$volume};
        my $counts = open_counts($plan);
        my @active = grep { defined $counts->{$_}{ device_name($group, $volume) } } sort keys %$counts;
        my $node = choose_node($group, $volume, $guests, $counts) // $active[0] // PVE::INotify::nodename();

        call($_, 'deactivate', $group, $volume) for grep { $_ ne $node } @active;
        each_node([$node], sub {
            $extents = call($node, 'move_volume', $group, $volume, $guests, $extents, $plan->{luns}->@*);
            return "volume $volume has moved" if !$extents;
            return 'moving; ' . mib(Detour::Volumes::layout($plan->{luns}->@*)->{$group}{used}) . ' MiB are left';
        });
    } while $extents;
}

# Until stop_allocating, new volumes may have come.
sub empty {
    my ($plan, $group) = @_;
    my ($here, @luns) = (PVE::INotify::nodename(), $plan->{luns}->@*);

    call($here, 'stop_allocating', $group, @luns);
    move($plan, $group, $_) for volumes_of(Detour::Volumes::layout(@luns)->{$group});
    call($here, 'reduce', $group, @luns);
}

sub stop_devices {
    my ($plan) = @_;
    my @luns = $plan->{luns}->@*;
    my $storages = read_config()->{ids};

    each_node($plan->{nodes}, sub { call(@_, 'vacate', @luns); call(@_, 'check_local'); return });
    each_node([sort keys $plan->{surveys}->%*], sub { call(@_, 'mark_retired', $plan->{links}); return });
    Detour::Storage::forget_bases(map { wwid_of($_) } values $plan->{links}->%*);
    update_storages($_) for uniq map { $storages->{$_}{vgname} } Detour::Storage::protected_on($storages, @luns);
    each_node($plan->{nodes}, sub { call(@_, 'move_back', Detour::Remove::served($plan, @_)); return });
}

sub remove_devices {
    my ($plan) = @_;

    each_node([sort keys $plan->{surveys}->%*], sub {
        call(@_, 'remove_device', $_, $plan->{links}{$_}) for $plan->{luns}->@*;
        return 'ready for the unmap';
    });
}

# ---- the plan ------------------------------------------------------------------

# check_group GROUP LAYOUT STORAGE... - dies unless its volumes can move.
sub check_group {
    my ($group, $layout, @storages) = @_;
    my @volumes = (volumes_of($layout), $layout->{complex}->@*);

    die "volume group $group has no other LUN for @volumes[0 .. min($#volumes, 2)]: run detour-proxmox extend, "
        . "or move the disks to another storage and delete the rest\n" if @volumes && !$layout->{others};
    die "storage $storages[0] has no other LUN: run detour-proxmox disable $storages[0], and pvesm remove $storages[0]\n"
        if @storages && !$layout->{others};
    die "a pvmove is in progress in volume group $group: let it complete on its node\n"
        if $layout->{interrupted}->@* && !$layout->{has_begun};
    die "volume $layout->{complex}[0] is part of a snapshot, pool or RAID of LVM, which retire does not move: "
        . "copy its data, and remove it\n" if $layout->{complex}->@*;
    die sprintf "volume group $group needs %d MiB on its other LUNs, and has %d MiB: run detour-proxmox extend\n",
        mib($layout->{used}), mib($layout->{free}) if $layout->{used} > $layout->{free} && !$layout->{interrupted}->@*;
}

# link_of LUN - also after it has left detour.conf.
sub link_of {
    my ($lun) = @_;
    my $section = Detour::Config::config_of(PVE::INotify::nodename())->{"lun $lun"};
    my $link = $section && -e $section->{device} && lun_link($section->{device});

    die "LUN $lun is neither a multipath device nor an NVMe namespace on this node\n" if $section && !$link;
    return $link || read_file(Detour::Survey::retired_mark($lun)) // die "$CONFIG on this node has no LUN $lun\n";
}

sub is_marked {
    my ($plan, $lun) = @_;

    return (read_file(Detour::Survey::retired_mark($lun)) // '') eq $plan->{links}{$lun};
}

sub make_plan {
    my @luns = sort(uniq(@_));
    my %goes = map { $_ => 1 } @luns;

    /^\w[\w.-]*\z/a or die "'$_' is not the name of a LUN in $CONFIG\n" for @luns;
    my $surveys = Detour::Plan::survey_nodes();
    my @configs = map { $_->{config} // () } values %$surveys;
    my $record = first { $_ } map { $_->{removal} } values %$surveys;
    my $plan = {
        surveys => $surveys, luns => \@luns, links => { map { $_ => link_of($_) } @luns }, layout => {},
        nodes => [grep { $surveys->{$_}{config} || $surveys->{$_}{removal} } sort keys %$surveys],
    };

    die "the removal of @{ $record->{luns} } was interrupted: repeat that command first\n"
        if $record && "@{ $record->{luns} }" ne "@luns";
    Detour::Survey::check_moved(@luns);
    $plan->{is_served} = grep { Detour::Remove::served($plan, $_) } $plan->{nodes}->@*;
    $plan->{is_in_use} = $plan->{is_served} && !$record;
    if (!$plan->{is_in_use}) {
        for my $link (values $plan->{links}->%*) { call($_, 'check_spare', $link) for sort keys %$surveys }
        return $plan;
    }
    die "detour would have no LUN left: run detour-proxmox remove\n" if !grep { !$goes{$_} } map { names_in($_, 'lun') } @configs;
    Detour::Plan::check_members($surveys, @configs);
    for my $node ($plan->{nodes}->@*) {
        call($node, 'check_local');
        call($node, 'check_removable', Detour::Remove::served($plan, $node));
    }
    # An earlier run may have stopped this node's device.
    Detour::Volumes::check_contents(grep { -e "/dev/detour/$_" || !is_marked($plan, $_) } @luns);
    $plan->{layout} = Detour::Volumes::layout(@luns);
    return $plan;
}

sub check_volumes {
    my ($plan) = @_;
    my $storages = read_config()->{ids};

    for my $group (sort keys $plan->{layout}->%*) {
        my $layout = $plan->{layout}{$group};
        my @names = grep { ($storages->{$_}{vgname} // '') eq $group } sort keys %$storages;

        check_group($group, $layout, @names);
        Detour::Storage::luns_of($_, $storages->{$_}, ask_nodes('groups')) for @names;    # dies if a node bypasses detour
        my ($guests, $counts) = (guests_of(volumes_of($layout)), open_counts($plan));

        choose_node($group, $_, $guests->{$_}, $counts) for volumes_of($layout);
    }
}

sub show_result {
    my ($plan) = @_;
    my $managed = read_file('/etc/pve/multipath.cfg') // '';

    print "\nNow unmap these LUNs on the array:\n";
    for my $lun ($plan->{luns}->@*) {
        my $wwid = wwid_of($plan->{links}{$lun});

        print "  $lun: WWID $wwid", $managed =~ /\Q$wwid\E$/m ? '; also delete its entry in /etc/pve/multipath.cfg' : '', "\n";
    }
    print "If a rescan has brought their devices back by then, repeat this command.\n",
        "Before you use one of them again, delete its /etc/multipath/conf.d/retired-LUN.conf on every node.\n";
}

# retire OPTIONS LUN...
sub retire {
    my ($options, @luns) = @_;
    my $plan = make_plan(@luns);
    my ($layout, $names) = ($plan->{layout}, join ', ', $plan->{luns}->@*);
    my @stages;

    check_volumes($plan);
    print "LUN $_: WWID ", wwid_of($plan->{links}{$_}), "\n" for $plan->{luns}->@*;
    for my $group (grep { $layout->{$_}{others} } sort keys %$layout) {
        my $title = sprintf "Move %d volumes (%d MiB) to the other LUNs of volume group $group, and reduce it",
            scalar(() = volumes_of($layout->{$group})), mib($layout->{$group}{used});

        push @stages, [$title, sub { empty($plan, $group) }];
    }
    push @stages, ["Update the storages, and stop the plugins of $names", sub { stop_devices($plan) }]
        if $plan->{is_in_use};
    push @stages, ["Stop serving $names, and remove the keys and the reservation", sub { Detour::Remove::release($plan) }]
        if $plan->{is_served};
    push @stages, ["Remove the devices of $names on every node", sub { remove_devices($plan) }];
    follow_plan($options, "The guests keep running. Retire $names?", sub { 'To continue, repeat this command.' }, @stages)
        and show_result($plan);
}

1;
