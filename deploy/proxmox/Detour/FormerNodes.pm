# SPDX-License-Identifier: BSD-3-Clause
# Keeps a guest from starting while a node that had it before may still write to its volumes.
#
# Proxmox VE counts a killed guest as stopped when its process is gone, and calls no base storage
# at a stop or an offline migration.  But Linux keeps a volume open until its last write has
# completed, including those from the page cache (bdev_release() in block/bdev.c).  So each node
# leaves a mark for its guests, and a guest's next node asks the marked ones for their open volumes.
package Detour::FormerNodes;

use strict;
use warnings;

use List::Util qw(any);

use Detour::Nodes qw(online_nodes read_file run_on);

my $MARKS = '/etc/pve/priv/detour-guests-v1';    # an empty file GUEST@NODE for each
my $ANSWER_S = 10;

# marks GUEST NODE - the pairs that match these patterns.  The match also untaints them.
sub marks { return map { m{/(\d+)\@([\w.-]+)\z}a ? [$1, $2] : () } glob "$MARKS/$_[0]\@$_[1]" }

sub own_guests { return map { m{/(\d+)\.conf\z}a } glob '/etc/pve/{qemu-server,lxc}/*.conf' }

# mark GUEST - it may write on this node from now on.
sub mark {
    my $path = "$MARKS/$_[0]\@" . PVE::INotify::nodename();

    return if -e $path;
    mkdir $MARKS;
    open my $file, '>', $path or die "cannot create $path: $!\n";
}

# left_open NODE - by guest, a volume that is open there although none of that node's guests has it.
sub left_open {
    my ($node) = @_;
    local $Detour::Nodes::LIMIT_S = $ANSWER_S;
    my $devices = run_on($node, 'cannot list its open volumes', qw(dmsetup info --columns --noheadings --options), 'name,open');
    my @open = map { s/--/-/gr } $devices =~ /-(vm--\d+--[^:\s]+):[1-9]/ag;
    my $settings = join '', map { read_file($_) // '' } glob "/etc/pve/nodes/$node/{qemu-server,lxc}/*.conf";

    return { map { /^vm-(\d+)/ ? ($1 => $_) : () } grep { $settings !~ /:\Q$_\E(,|$)/m } @open };
}

# Marks the guests that have started before the storage was protected.  Removes the marks of those
# that have left, so that their later starts do not depend on this node.
sub update_marks {
    my $here = PVE::INotify::nodename();
    my %is_marked = map { $_->[0] => 1 } marks('*', $here);

    delete $is_marked{$_} or mark($_) for own_guests();
    return if !%is_marked;
    my $open = left_open($here);

    unlink map { "$MARKS/$_\@$here" } grep { !$open->{$_} } keys %is_marked;
}

sub remove_marks {
    unlink map { "$MARKS/" . join '@', @$_ } marks('*', '*');
    rmdir $MARKS;
}

# obstacle GUEST - why it must not write here yet; or false.  An offline node is left to detourctl gone.
sub obstacle {
    my ($guest) = @_;
    my @nodes = grep { $_ ne PVE::INotify::nodename() } map { $_->[1] } marks($guest, '*');

    return '' if !@nodes || !any { $_ == $guest } own_guests();
    PVE::Cluster::cfs_update();
    my %is_online = map { $_ => 1 } online_nodes();

    for my $node (grep { $is_online{$_} } @nodes) {
        my $mark = "$MARKS/$guest\@$node";
        my $open = eval { left_open($node) };
        my $reason = !$open ? $@ =~ s/\n//r : $open->{$guest} && "node $node still has $open->{$guest} open";

        return "writes of guest $guest may still be in flight: $reason. Restore that node's storage, or reboot it. "
            . "If no write is left there, delete $mark" if $reason;
        unlink $mark;
    }
    return '';
}

1;
