# SPDX-License-Identifier: BSD-3-Clause
# The command extend: adds an empty LUN to a storage.  Every step can be repeated.
package Detour::Extend;

use strict;
use warnings;

use Detour::Config qw($CONFIG config_of);
use Detour::Device qw(lun_link wwid_of);
use Detour::Dialog qw(each_node follow_plan);
use Detour::Nodes qw(all_nodes ask_nodes call is_on_node read_file run run_on);
use Detour::Plan;
use Detour::Proof;
use Detour::Storage qw(former_base lvm_storage read_config update_storages);
use Detour::Survey;
use Detour::Volumes;

sub start_lun {
    my ($node, $lun, $argument) = @_;

    print run_on($node, "LUN $lun was not added", qw(detour-proxmox init), $argument);
    run_on($node, 'the reload failed', qw(systemctl try-reload-or-restart detour-proxy detour-health));
    run_on($node, "LUN $lun does not start", qw(systemctl enable --now),
        "detour-plugin\@$lun", "detour-device\@$lun");
    run_on($node, 'LVM was not set up', qw(detour-proxmox init));
    return "LUN $lun is set up";
}

# A node that cannot see the new physical volume could no longer change the group.
sub extend_group {
    my ($storage, $lun) = @_;
    my $accepted = ask_nodes('accepted');

    for my $node (grep { is_on_node($storage, $_) } sort keys %$accepted) {
        die "node $node: /dev/detour/$lun is missing, has partitions, or is hidden from LVM: "
            . "run detourctl check there\n" if !grep { $_ eq $lun } $accepted->{$node}->@*;
    }
    # With -qq, LVM wipes no signature.
    Detour::Volumes::with_group_locked($storage->{vgname}, sub {
        run('vgextend failed', qw(vgextend -qq), $storage->{vgname}, "/dev/detour/$lun");
    });
    print "volume group $storage->{vgname}: extended to /dev/detour/$lun\n";
}

# The nodes with detour, all of which can add the LUN to detour.conf.
sub check_nodes {
    my ($lun, $argument) = @_;
    my $owners = ask_nodes('owner');
    my @nodes = grep { $owners->{$_} } sort keys %$owners;

    for my $node (@nodes) {
        my $plan = run_on($node, "LUN $lun cannot be added", qw(detourctl init --dry-run), $argument);

        die "Ansible writes detour.conf on node $node: add LUN $lun to the inventory, run the "
            . "playbook, and then this command\n" if $owners->{$node} eq 'ansible' && $plan =~ /^\+\[lun /m;
        call($node, 'check_local');
    }
    Detour::Survey::check_moved();
    return @nodes;
}

# is_validated LUN ARGUMENT - by this node's results.  fence = drain needs no validation.
sub is_validated {
    my ($lun, $argument) = @_;
    my $here = PVE::INotify::nodename();
    my ($entry) = Detour::Plan::luns_in({ luns => [$lun] }, call($here, 'inspect_with', $argument));

    return $entry->{array} eq 'fit' || (config_of($here)->{"lun $lun"}{fence} // 'pr') ne 'pr';
}

sub validate {
    my ($lun, $argument, $spare) = @_;

    Detour::Proof::prove(read_file($CONFIG), $spare);
    is_validated($lun, $argument) or die "there is no result for the array of LUN $lun: the spare is on another array\n";
}

# choose_spare OPTIONS LINK IS-FREE - a LUN that prove may overwrite.  The new one will do, while it is empty and unserved.
sub choose_spare {
    my ($options, $link, $is_free) = @_;

    return Detour::Plan::check_spare($options->{spare}) if defined $options->{spare};
    return $link if $is_free;
    die "the array of this LUN has not passed its validation: add --spare DEVICE, an empty LUN of that array\n";
}

# The new array brings its own timers and multipath settings.
sub warn_of_findings {
    my ($argument, @nodes) = @_;

    print "Warning $_\n" for Detour::Plan::describe(map {
        my $node = $_;

        map { +{ %$_, node => $node } } grep { $_->{level} ne 'note' } call($node, 'inspect_with', $argument)->{findings}->@*;
    } @nodes);
}

# extend OPTIONS STORAGE LUN=LINK
sub extend {
    my ($options, $name, $argument) = @_;
    my ($lun, $path) = $argument =~ m{^(\w[\w.-]*)=(/dev/disk/by-id/(?!dm-name-)[\w.:+-]+)\z}a
        or die "write LUN=/dev/disk/by-id/dm-uuid-mpath-WWID, or another link there that "
        . "means the same LUN on every node\n";
    my $storages = read_config()->{ids};
    my $storage = lvm_storage($storages, $name);
    my $group = $storage->{vgname};
    my $here = PVE::INotify::nodename();

    former_base($storages, $name) or die "storage $name is not protected: run detour-proxmox enable\n";
    is_on_node($storage, $here) or die "run this on a node of storage $name\n";

    my @nodes = check_nodes($lun, $argument);
    my $link = lun_link($path) // $path;
    my $groups = ask_nodes('groups');
    my $volumes = $groups->{$here}{$group} // {};
    my $is_member = grep { $volumes->{$_} eq $lun || Detour::Device::leads_to($_, $link) } keys %$volumes;

    if (!$is_member) {
        Detour::Storage::luns_of($name, $storage, $groups);    # dies if a node bypasses detour
        call($_, 'check_spare', $link) for all_nodes();
        call($_, 'check_empty', $lun, $link) for grep { is_on_node($storage, $_) } @nodes;
    }
    my $config = config_of($here);
    my $spare = !is_validated($lun, $argument) && choose_spare($options, $link, !$is_member && !$config->{"lun $lun"});
    my $start = sub { Detour::Proof::share($config, @_); start_lun(@_, $lun, $argument) };

    warn_of_findings($argument, @nodes);
    printf "LUN %s: WWID %s, %s\n", $lun, wwid_of($link), $is_member ? "in volume group $group" : 'no data or user found';
    # A script has no terminal, and gives no answer.
    follow_plan(
        { %$options, yes => $options->{yes} || !-t STDIN }, "Add it to storage $name?", sub { 'To continue, repeat this command.' },
        $spare ? ["Validate the array, which overwrites $spare", sub { validate($lun, $argument, $spare) }] : (),
        ["Start detour for $lun on " . join(', ', @nodes), sub { each_node(\@nodes, $start) }],
        $is_member ? () : ["Extend volume group $group, which overwrites $lun", sub { extend_group($storage, $lun) }],
        ['Update the storage and the udev rules', sub {
            update_storages($group);
            run_on($_, 'the udev rules were not updated', qw(detour-proxmox init)) for @nodes;
        }],
    );
}

1;
