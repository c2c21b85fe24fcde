# SPDX-License-Identifier: BSD-3-Clause
# This node's view of the volume groups, and the steps that empty a LUN.
#
# pvmove redirects only the writes of its own node, and LVM has no lock between the nodes.  So a volume
# moves on the node of its guest, in parts of a few seconds.  Each part holds two locks of Proxmox VE:
# the guest's, which keeps it from migrating, and the storage's, which every change of the group takes.
package Detour::Volumes;

use strict;
use warnings;

use Cwd qw(realpath);
use Exporter 'import';
use List::Util qw(any min sum0 uniq);

use Detour::Device qw(open_volumes volumes_on);
use Detour::Nodes qw(attempt read_file run);
use Detour::Survey;

our @EXPORT_OK = qw(device_name guests_of node_of);

my $STEP_S = 60;        # then the caller looks at the other nodes again
my $PART_S = 6;         # tasks wait 10 s for a lock
my $PART_LIMIT_S = 45;  # the storage's lock lasts 60 s
my $LEAST_EXTENTS = 16; # smaller parts would be no faster
my $TAG = 'detour-retiring';
my %CONFIG_CLASS = ('qemu-server' => 'PVE::QemuConfig', lxc => 'PVE::LXC::Config');

# For each volume group, its physical volumes and their LUNs ("": not on detour).
sub groups {
    my (%lun_of, %groups);

    $lun_of{ realpath($_) // '' } = s{.*/}{}r for glob '/dev/detour/*';
    for (split /\n/, run('pvs failed', qw(pvs --noheadings --options), 'pv_name,vg_name')) {
        my ($volume, $group) = split or next;
        my $device = realpath($volume) // $volume;

        $groups{$group}{$volume} = $lun_of{ $device =~ s/(?<=\d)p\d+$//r } // ''
            if defined $group;
    }
    return \%groups;
}

# rows COMMAND FIELDS ARGUMENT... - each as a list.
sub rows {
    my ($command, $fields, @arguments) = @_;
    my $output = run("$command failed", $command, qw(--noheadings --nosuffix --units b --separator | --options), $fields, @arguments);

    return map { [split /\|/, s/^\s+//r] } grep { /\S/ } split /\n/, $output;
}

# classify SOURCES SEGMENT... - a segment is [NAME, ATTRIBUTES, RANGES].  The result has the "ranges" of each
# volume on these physical volumes, the volumes of an "interrupted" pvmove, and those that are "complex".
sub classify {
    my ($sources, @segments) = @_;
    my %found = (ranges => {}, interrupted => [], complex => []);
    my $has_pvmove;

    for (@segments) {
        my ($name, $attributes, $ranges) = @$_;
        my @ranges = grep { $sources->{s/:\d+-\d+\z//r} } split ' ', $ranges // '' or next;

        if ($name =~ /^\[pvmove/) {
            $has_pvmove = 1;
        } elsif ($attributes =~ /^-/ && $name !~ /^\[/) {
            push $found{ranges}{$name}->@*, @ranges;
        } else {
            push $found{complex}->@*, $name;
        }
    }
    $found{interrupted} = [uniq map { $_->[0] } grep { $_->[0] !~ /^\[/ && ($_->[2] // '') =~ /(^| )\[?pvmove/ } @segments]
        if $has_pvmove;
    return \%found;
}

# layout LUN... - for each group on them, the result of classify and: their physical volumes as "sources",
# the number of "others", the bytes "used" on the sources, and those "free" on the others.  Once it
# "has_begun", any pvmove from them is ours.
sub layout {
    my %goes = map { $_ => 1 } @_;
    my $groups = groups();
    my %layout;

    for my $group (keys %$groups) {
        my %sources = map { $_ => 1 } grep { $goes{ $groups->{$group}{$_} } } keys $groups->{$group}->%* or next;
        my @volumes = rows('pvs', 'pv_name,pv_attr,pv_used,pv_free,pv_tags', '--select', "vg_name=$group");
        my @others = grep { !$sources{ $_->[0] } } @volumes;

        $layout{$group} = {
            classify(\%sources, rows('lvs', 'lv_name,lv_attr,seg_pe_ranges', '--all', $group))->%*,
            sources => [sort keys %sources], others => scalar @others,
            has_begun => scalar(grep { $sources{ $_->[0] } && ($_->[4] // '') =~ /\Q$TAG\E/ } @volumes),
            used => sum0(map { $_->[2] } grep { $sources{ $_->[0] } } @volumes),
            free => sum0(map { $_->[3] } grep { $_->[1] =~ /^a/ } @others),
        };
    }
    return \%layout;
}

# check_contents LUN... - layout knows all that is on them.
sub check_contents {
    my %is_listed = map { realpath($_->[0]) // '' => 1 } rows('pvs', 'pv_name,vg_name');

    for my $lun (@_) {
        -e "/dev/detour/$lun" or die "/dev/detour/$lun does not exist: run this on a node that uses LUN $lun through detour\n";
        for my $device ("/dev/detour/$lun", glob "/dev/detour/$lun-part[0-9]*") {
            my ($status, $type, $error) = attempt(qw(blkid --probe --output value --match-tag TYPE), $device);

            die "blkid failed: $error\n" if $status != 0 && $status != 2;    # 2: no signature
            die "$device holds data (" . $type =~ s/\n//r . ") that retire cannot move: copy it, and run wipefs --all $device\n"
                if $type =~ /\S/ && !$is_listed{ realpath($device) };
        }
    }
}

# ---- users ---------------------------------------------------------------------

sub guest_file { return "/etc/pve/nodes/$_[0].conf" }
sub node_of { return $_[0] =~ s{/.*}{}r }
sub device_name { return join '-', map { s/-/--/gr } @_ }

# guests_of VOLUME... - by volume, the guests of all nodes that own it or name it.  A guest is like "h1/lxc/200".
sub guests_of {
    my %guests = map { $_ => [] } @_;
    my %owned_by;

    /^(?:snap_)?(?:vm|base)-(\d+)-/ and push $owned_by{$1}->@*, $_ for @_;
    for my $file (sort glob guest_file('*/{qemu-server,lxc}/*')) {
        my ($guest, $id) = $file =~ m{([^/]+/[^/]+/(\d+))\.conf\z} or next;
        my @named = map { m{[:/]([\w.+-]+)}g } (read_file($file) // '') =~ /^\w+:(.*)/mg;

        push $guests{$_}->@*, $guest for grep { $guests{$_} } uniq @named, ($owned_by{$id} // [])->@*;
    }
    return \%guests;
}

sub deactivate { run("volume $_[1] is in use", qw(lvchange --activate n), "$_[0]/$_[1]") }

# vacate LUN... - removes the mappings that are left on them.
sub vacate {
    for my $lun (@_) {
        Detour::Survey::check_unused("LUN $lun", sub { map { "volume $_" } open_volumes("/dev/detour/$lun") });
        run("volume $_ is in use", qw(dmsetup remove --retry), $_) for volumes_on("/dev/detour/$lun");
    }
}

# ---- changes -------------------------------------------------------------------

# with_group_locked GROUP CODE - under the locks of all storages on that group.
sub with_group_locked {
    my ($group, $change) = @_;
    my $storages = PVE::Storage::config()->{ids};

    for my $name (reverse sort grep { ($storages->{$_}{vgname} // '') eq $group } keys %$storages) {
        my $inner = $change;

        $change = sub { PVE::Storage::Plugin->cluster_lock_storage($name, 1, undef, $inner) };
    }
    return $change->();
}

# with_guests_locked GUESTS CODE - those that are on this node stay here meanwhile.
sub with_guests_locked {
    my ($guests, $change) = @_;

    for my $guest (reverse grep { node_of($_) eq PVE::INotify::nodename() } @$guests) {
        my (undef, $kind, $id) = split m{/}, $guest;
        my ($class, $inner) = ($CONFIG_CLASS{$kind}, $change);

        require($class =~ s{::}{/}gr . '.pm');
        $change = sub {
            $class->lock_config($id, sub {
                my ($lock) = (read_file(guest_file($guest)) // '') =~ s/^\[.*//msr =~ /^lock:\s*(\S+)/m;

                # A hibernated VM has that lock, but no task.
                die "guest $id is locked ($lock): wait for its task\n" if $lock && $lock ne 'suspended';
                return $inner->();
            });
        };
    }
    return $change->();
}

# stop_allocating GROUP LUN... - new volumes go elsewhere.
sub stop_allocating {
    my ($group, @luns) = @_;

    with_group_locked($group, sub {
        my @sources = layout(@luns)->{$group}{sources}->@*;
        my @open = map { $_->[0] } grep { $_->[1] =~ /^a/ } rows('pvs', 'pv_name,pv_attr', @sources);

        run('pvchange failed', qw(pvchange --allocatable n), @open) if @open;
        run('pvchange failed', qw(pvchange --addtag), $TAG, @sources);
    });
}

# lvmpolld would continue a pvmove after the locks are gone.
sub pvmove { return run('pvmove failed', 'timeout', $PART_LIMIT_S, qw(pvmove --config global/use_lvmpolld=0 --interval 1), @_) }

# move_part GROUP VOLUME EXTENTS LUN... - false if nothing was left.  With --atomic, an abort leaves
# the whole part on its source.
sub move_part {
    my ($group, $volume, $extents, @luns) = @_;
    my $layout = layout(@luns)->{$group};
    my $abort = sub { pvmove('--abort', $_) for $layout->{sources}->@* };

    if (any { $_ eq $volume } $layout->{interrupted}->@*) {
        $abort->();
        return 1;
    }
    my ($source, $first, $last) = (($layout->{ranges}{$volume} // return 0)->[0]) =~ /(.*):(\d+)-(\d+)\z/;
    my $part = "$source:$first-" . min($last, $first + $extents - 1);

    # A node that boots would activate the volume, and take part in the copy.
    run('lvchange failed', qw(lvchange --setautoactivation n), "$group/$volume")
        if (rows('lvs', 'autoactivation', '--binary', "$group/$volume"))[0][0] && $volume =~ /^(snap_)?(vm|base)-/;
    return 1 if eval { pvmove(qw(--atomic --autobackup n --name), $volume, $part); 1 };
    my $error = $@;

    eval { $abort->() };
    die $error;
}

# move_volume GROUP VOLUME GUESTS EXTENTS LUN... - for a limited time, and only while the volume has exactly these
# guests.  Returns the number of extents for the next part, or 0 when the volume has left these LUNs.  EXTENTS is 0 at first.
sub move_volume {
    my ($group, $volume, $guests, $extents, @luns) = @_;
    my $end = time + $STEP_S;

    $extents ||= $LEAST_EXTENTS;
    while (time < $end) {
        my $began;
        my $outcome = with_guests_locked($guests, sub {
            with_group_locked($group, sub {
                return 'migrated' if "@$guests" ne "@{ guests_of($volume)->{$volume} }";
                $began = time;
                return move_part($group, $volume, $extents, @luns) ? 'moving' : 'moved';
            });
        });

        return 0 if $outcome eq 'moved';
        last if $outcome eq 'migrated';
        $extents *= 2 if time - $began < $PART_S && $extents < 1 << 16;
        $extents /= 2 if time - $began > 2 * $PART_S && $extents > $LEAST_EXTENTS;
        sleep 2;    # those who wait for a lock try once a second
    }
    return $extents;
}

# reduce GROUP LUN... - LVM refuses while they hold any volume.
sub reduce {
    my ($group, @luns) = @_;

    with_group_locked($group, sub {
        my @sources = (layout(@luns)->{$group} // return)->{sources}->@*;

        run('vgreduce failed', 'vgreduce', $group, @sources);
        run('pvremove failed', 'pvremove', @sources);
    });
}

1;
