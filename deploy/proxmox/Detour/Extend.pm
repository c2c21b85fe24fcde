# SPDX-License-Identifier: BSD-3-Clause
# The command extend: adds an empty LUN to a storage.  Every step can be repeated.
package Detour::Extend;

use strict;
use warnings;

use Detour::Device qw(lun_link wwid_of);
use Detour::Dialog qw(each_node follow_plan);
use Detour::Nodes qw(all_nodes ask_nodes call is_on_node run run_on);
use Detour::Storage qw(former_base lvm_storage read_config update_storages);
use Detour::Survey;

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
    my ($name, $storage, $lun) = @_;
    my $accepted = ask_nodes('accepted');

    for my $node (grep { is_on_node($storage, $_) } sort keys %$accepted) {
        die "node $node: /dev/detour/$lun is missing, has partitions, or is hidden from LVM: "
            . "run detourctl check there\n" if !grep { $_ eq $lun } $accepted->{$node}->@*;
    }
    # The lock is the one for allocations.  With -qq, LVM wipes no signature.
    PVE::Storage::Plugin->cluster_lock_storage($name, 1, undef, sub {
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
    printf "LUN %s: WWID %s, %s\n", $lun, wwid_of($link), $is_member ? "in volume group $group" : 'no data or user found';
    # A script has no terminal, and gives no answer.
    follow_plan(
        { %$options, yes => $options->{yes} || !-t STDIN }, "Add it to storage $name?", sub { 'To continue, repeat this command.' },
        ["Start detour for $lun on " . join(', ', @nodes), sub { each_node(\@nodes, sub { start_lun(@_, $lun, $argument) }) }],
        $is_member ? () : ["Extend volume group $group, which overwrites $lun", sub { extend_group($name, $storage, $lun) }],
        ['Update the storage and the udev rules', sub {
            update_storages($group);
            run_on($_, 'the udev rules were not updated', qw(detour-proxmox init)) for @nodes;
        }],
    );
}

1;
