# SPDX-License-Identifier: BSD-3-Clause
# This node's block devices: their identities, users and contents.  Nothing here changes them.
package Detour::Device;

use strict;
use warnings;

use Cwd qw(realpath);
use Exporter 'import';
use Fcntl qw(SEEK_END);
use File::Basename;
use List::Util qw(any uniq);

use Detour::Nodes qw(read_file run);

our @EXPORT_OK = qw(attribute disk guests_naming lun_link open_counts open_volumes volumes_on wwid_of);

# What is_blank reads.  It covers what detourctl prove reads at the start of a spare LUN.
my $MIB = 1 << 20;
my $HEAD_MIB = 16;
my $SAMPLES = 64;

# disk PATH - the kernel's name for that device.
sub disk { return -e $_[0] ? basename(realpath($_[0])) : die "$_[0]: $!\n" }

sub attribute { return (read_file("/sys/class/block/$_[0]/$_[1]") // '') =~ s/\s+\z//r }

# volumes_on PATH - the device-mapper devices on it or its partitions, if it exists.
sub volumes_on {
    return if !-e $_[0];
    my $disk = disk(@_);

    return map { attribute(basename($_), 'dm/name') } glob "/sys/class/block/$disk/{,${disk}p*/}holders/*";
}

# lun_link PATH - the link that means the whole LUN on every node; undef for other devices.
sub lun_link {
    my $disk = disk(@_);

    return "/dev/disk/by-id/dm-uuid-$1" if attribute($disk, 'dm/uuid') =~ /^(?:part\d+-)?(mpath-.+)/;
    return '/dev/disk/by-id/nvme-' . attribute("$1", 'wwid') if $disk =~ /^(nvme\d+n\d+)(p\d+)?$/;
    return undef;
}

# wwid_of LINK
sub wwid_of { return $_[0] =~ s{.*/(dm-uuid-mpath|nvme)-}{}r }

# ---- users ---------------------------------------------------------------------

# immovable USER... - those that are not a "volume NAME" that LVM knows.  A volume that another
# node has deleted stays mapped here, and a new one may have its name.  Layers of snapshots and
# pools have a suffix after the UUIDs.
sub immovable {
    my %is_known = map { 'LVM-' . s/[\s-]//gr => 1 }
        split /\n/, run('lvs failed', qw(lvs --all --noheadings --options), 'vg_uuid,lv_uuid');
    my %uuid_of = map { 'volume ' . attribute($_, 'dm/name') => attribute($_, 'dm/uuid') }
        map { basename($_) } glob '/sys/class/block/dm-*';

    return map {
        my ($uuid) = ($uuid_of{$_} // '') =~ /^(LVM-[^-]+)/;

        !$uuid ? $_ : $is_known{$uuid} ? () : s/^volume (.*)/$& (deleted, but still mapped: run dmsetup remove $1 on that node)/r;
    } @_;
}

# open_counts - of the device-mapper devices, by name.
sub open_counts {
    return { run('dmsetup failed', qw(dmsetup info --columns --noheadings --options), 'name,open') =~ /^(.+):(\d+)$/mg };
}

# open_volumes PATH - the volumes on it that a guest, a file system or another volume uses.
sub open_volumes {
    my $counts = open_counts();

    return grep { $counts->{$_} } volumes_on(@_);
}

# openers PATH - the processes other than detour's that have it or a partition open.
sub openers {
    my $device = -e $_[0] && realpath($_[0]) or return;
    my @pids = uniq map { m{^/proc/(\d+)} } grep { (readlink($_) // '') =~ /^\Q$device\E(p\d+)?\z/ } glob '/proc/[0-9]*/fd/*';

    # A process may exit meanwhile.
    return map {
        my ($group, $name) = eval { (read_file("/proc/$_/cgroup"), read_file("/proc/$_/comm")) };

        $group && $name && $group !~ m{/detour-[^/]*\.service} ? "process $_ (" . $name =~ s/\n//r . ')' : ();
    } @pids;
}

# guests_with CODE - this node's guests with a setting for which CODE is true.  It is in $_.
sub guests_with {
    my ($matches) = @_;

    return map { 'guest ' . basename($_, '.conf') }
        grep { any { $matches->() } (read_file($_) // '') =~ /^\w+:(.*)/mg } glob '/etc/pve/{qemu-server,lxc}/*.conf';
}

sub guests_naming {
    my ($pattern) = @_;

    return guests_with(sub { /$pattern/ });
}

# leads_to PATH LINK - it is that LUN, one of its partitions, or one of its paths.
sub leads_to {
    my ($path, $link) = @_;

    return -e $path && -e $link
        && ((lun_link($path) // '') eq $link || -e '/sys/class/block/' . disk($link) . '/slaves/' . disk($path));
}

# users_of LINK - the LUN's volumes, and the guests that have it as a disk under any name.
sub users_of {
    my ($link) = @_;
    my $wwid = wwid_of($link);

    return (map { "volume $_" } volumes_on($link)),
        guests_with(sub { /\Q$wwid\E(?!\w)/ || any { leads_to($_, $link) } m{(/dev/[^,\s]+)}g });
}

# ---- contents ------------------------------------------------------------------

# is_blank PATH - its start, its end and samples between them are zero.  This node's cache would
# hide what another node has written.
sub is_blank {
    my ($path) = @_;

    run('blockdev failed', qw(blockdev --flushbufs), $path) if -b $path;
    open my $device, '<:raw', $path or die "cannot open $path: $!\n";
    my $size = sysseek($device, 0, SEEK_END) // die "cannot read $path: $!\n";
    my @offsets = ((map { $_ * $MIB } 0 .. $HEAD_MIB - 1), map { int(($size - $MIB) * $_ / $SAMPLES) } 1 .. $SAMPLES);

    for my $offset (grep { $_ >= 0 && $_ < $size } @offsets) {
        sysseek $device, $offset, 0 and sysread $device, my $data, $MIB or die "cannot read $path: $!\n";
        return 0 if $data =~ /[^\0]/;
    }
    return 1;
}

1;
