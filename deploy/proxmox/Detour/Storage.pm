# SPDX-License-Identifier: BSD-3-Clause
# Puts LVM storages under detour's storage plugin in storage.cfg, and takes them back.
package Detour::Storage;

use strict;
use warnings;

use Exporter 'import';
use List::Util qw(uniq);

use Detour::FormerNodes;
use Detour::Nodes qw(ask_nodes is_on_node read_file run_on);

our @EXPORT_OK = qw(disable enable former_base lvm_storage read_config update_storages);

my $STORAGE_CFG = '/etc/pve/storage.cfg';

# Proxmox VE skips what it cannot parse, and then saves the file without it.
sub read_config {
    my $text = read_file($STORAGE_CFG) // '';
    my $number = 0;
    my %seen;

    for (split /\n/, $text) {
        my $at = "$STORAGE_CFG line " . ++$number;

        die "$at ends in a carriage return: convert the file to Unix line ends\n" if /\r/;
        die "$at is a comment, which saving would delete: remove it first\n" if /^\s*#/;
        die "$at repeats storage $1: remove or rename one\n" if /^\w+:\s*(\S+)/ && $seen{$1}++;
    }
    local $SIG{__WARN__} = sub { die "correct this first: $_[0]" };
    return PVE::Storage::Plugin->parse_config($STORAGE_CFG, $text);
}

# edit_config CODE - CODE changes the configuration and returns lines to print.
sub edit_config {
    my ($change) = @_;
    my @lines;

    PVE::Storage::lock_storage_config(sub {
        my $cfg = read_config();

        PVE::Storage::write_config($cfg) if @lines = $change->($cfg->{ids});
    });
    print "$_\n" for @lines;
    return scalar @lines;
}

sub lvm_storage {
    my ($storages, $name) = @_;
    my $storage = $storages->{$name} // die "there is no storage $name\n";

    die "storage $name has the type $storage->{type}, not lvm\n" if $storage->{type} ne 'lvm';
    return $storage;
}

sub lvm_storages {
    my ($storages) = @_;

    return grep { $storages->{$_}{type} eq 'lvm' } sort keys %$storages;
}

# The base from before the conversion, or "none"; undef if it is not converted.
# The storage may have been renamed since.
sub former_base {
    my ($storages, $name) = @_;
    my ($ours, $former) = ($storages->{$name}{base} // '') =~ /^(detour-[^:]+):(.+)/;

    return $ours && $storages->{$ours} && $storages->{$ours}{type} ne 'detour' ? undef : $former;
}

# ---- enable --------------------------------------------------------------------

# The storage's physical volumes on each node that may use it.
sub volumes_by_node {
    my ($storage, $groups) = @_;
    my @nodes = grep { is_on_node($storage, $_) } keys %$groups;

    return { map { $_ => $groups->{$_}{ $storage->{vgname} } // {} } @nodes };
}

# The LUNs below a storage, which must be the same on all of its nodes.
sub luns_of {
    my ($name, $storage, $groups) = @_;
    my $by_node = volumes_by_node($storage, $groups);
    my %nodes_with;

    for my $node (sort keys %$by_node) {
        my $volumes = $by_node->{$node};
        my ($direct) = grep { $volumes->{$_} eq '' } sort keys %$volumes;

        die "node $node finds no volume group $storage->{vgname} for storage $name: "
            . "run detourctl check there\n" if !%$volumes;
        die "node $node uses $direct for storage $name, which is not a device of detour: "
            . "run detourctl check there\n" if $direct;
        $nodes_with{ join ',', sort(uniq(values %$volumes)) } //= $node;
    }
    die "storage $name is on no node of this cluster\n" if !%nodes_with;
    die "the nodes name different LUNs for storage $name: "
        . join('; ', map { "$_ on $nodes_with{$_}" } sort keys %nodes_with) . "\n"
        if keys %nodes_with > 1;
    return (keys %nodes_with)[0];
}

sub nodes_of { return join ',', sort keys(($_[0]{nodes} // {})->%*) }

# Also restores a missing detour storage, and updates its LUNs and nodes.
sub enable_one {
    my ($storages, $name, $groups) = @_;
    my $storage = lvm_storage($storages, $name);
    my $ours = $storages->{"detour-$name"} //= { type => 'detour', shared => 1 };

    die "storage $name is not shared\n" if !$storage->{shared};
    die "the name detour-$name is taken by another storage\n" if $ours->{type} ne 'detour';

    my $luns = luns_of($name, $storage, $groups);
    my $former = former_base($storages, $name);

    return if $former && $luns eq ($ours->{'detour-luns'} // '')
        && nodes_of($ours) eq nodes_of($storage);
    $ours->{'detour-luns'} = $luns;
    delete $ours->{nodes};
    $ours->{nodes} = $storage->{nodes} if $storage->{nodes};
    $storage->{base} = "detour-$name:" . ($former // $storage->{base} // 'none');
    return "storage $name: protected by detour (LUN $luns)";
}

sub enable {
    my @names = uniq @_;
    my $before = read_config()->{ids};

    lvm_storage($before, $_) for @names;
    my @skipped;
    my $groups = ask_nodes('groups');
    my $is_on_detour = sub {
        return grep { $_ ne '' } map { values %$_ } values volumes_by_node(@_, $groups)->%*;
    };

    edit_config(sub {
        my ($storages) = @_;

        return map {
            scalar enable_one($storages, $_, $groups) // die "storage $_ is already protected\n"
        } @names if @names;
        my @shared = grep { $storages->{$_}{shared} } lvm_storages($storages);

        @skipped = grep { !$is_on_detour->($storages->{$_}) } @shared;
        return map { enable_one($storages, $_, $groups) }
            grep { $is_on_detour->($storages->{$_}) } @shared;
    }) or print "nothing to do: no unprotected shared LVM storage is on detour\n";
    print "storage $_ is not on detour, and stays unprotected\n" for @skipped;
}

# update_storages [GROUP] - checks the protected storages on all nodes, and lists their LUNs.
sub update_storages {
    my ($group) = @_;
    my $groups = ask_nodes('groups');

    edit_config(sub {
        my ($now) = @_;

        return map { enable_one($now, $_, $groups) }
            grep { (!$group || $now->{$_}{vgname} eq $group) && former_base($now, $_) } lvm_storages($now);
    });
}

# protect_group GROUP - protects all shared storages on that volume group.
sub protect_group {
    my ($group) = @_;
    my $groups = ask_nodes('groups');

    edit_config(sub {
        my ($now) = @_;

        return map { enable_one($now, $_, $groups) }
            grep { $now->{$_}{vgname} eq $group && $now->{$_}{shared} } lvm_storages($now);
    });
}

# protected_on STORAGES LUN... - the protected storages that use one of these LUNs.
sub protected_on {
    my ($storages, @luns) = @_;
    my %named = map { $_ => 1 } @luns;

    return grep {
        my $base = former_base($storages, $_) && $storages->{ $storages->{$_}{base} =~ s/:.*//r };

        $base && grep { $named{$_} } split /,/, $base->{'detour-luns'};
    } lvm_storages($storages);
}

# forget_bases WWID... - a former base on one of these LUNs would break its storage after disable.
sub forget_bases {
    my @wwids = @_;

    edit_config(sub {
        my ($now) = @_;

        return map { $now->{$_}{base} =~ s/:.*/:none/; "storage $_: its former base volume is dropped" } grep {
            my $former = former_base($now, $_) // '';

            grep { $former =~ /-\Q$_\E(-part\d+)?\z/ } @wwids;
        } lvm_storages($now);
    });
}

# ---- disable -------------------------------------------------------------------

sub is_base {
    my ($storages, $name) = @_;

    return grep { ($_->{base} // '') =~ /^\Q$name\E:/ } values %$storages;
}

sub disable_one {
    my ($storages, $name) = @_;
    my $storage = lvm_storage($storages, $name);
    my $former = former_base($storages, $name) // die "storage $name is not protected\n";

    # Proxmox VE lets the former base be removed.  No guest could start on it.
    $former = 'none' if !$storages->{ $former =~ s/:.*//r };
    my $ours = $storage->{base} =~ s/:.*//r;

    $storage->{base} = $former;
    delete $storage->{base} if $former eq 'none';
    delete $storages->{$ours} if !is_base($storages, $ours);
    return "storage $name: no longer protected (base: $former)";
}

# Also removes a detour storage whose LVM storage was deleted.
sub disable_all {
    my ($storages) = @_;
    my @lines = map { disable_one($storages, $_) }
        grep { former_base($storages, $_) } lvm_storages($storages);

    for my $name (grep { $storages->{$_}{type} eq 'detour' } sort keys %$storages) {
        die "storage $name is the base of another storage: remove that base line first\n"
            if is_base($storages, $name);
        delete $storages->{$name};
        push @lines, "storage $name: removed";
    }
    return @lines;
}

# Restores all storages and removes the hookscripts.  Returns the number of changes.
sub disable_everything {
    read_config();
    my $hooks = ask_nodes('hooks');
    my $changes = edit_config(\&disable_all);

    Detour::FormerNodes::remove_marks();
    for my $node (sort keys %$hooks) {
        for my $hook ($hooks->{$node}->@*) {
            my ($tool, $id, $snapshot) = $hook->@{qw(tool id snapshot)};

            if (defined $snapshot) {
                warn "guest $id: snapshot $snapshot keeps the hookscript; after a rollback, "
                    . "run $tool set $id --delete hookscript\n";
                next;
            }
            run_on($node, "guest $id keeps its hookscript", $tool, 'set', $id,
                qw(--delete hookscript));
            print "guest $id: hookscript removed\n";
            $changes++;
        }
    }
    return $changes;
}

sub disable {
    my @names = uniq @_;

    return edit_config(sub { map { disable_one($_[0], $_) } @names }) if @names;
    disable_everything() or print "nothing to do: no storage or guest refers to detour\n";
}

1;
