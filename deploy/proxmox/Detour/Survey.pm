# SPDX-License-Identifier: BSD-3-Clause
# What setup and remove need to know about this node.  Nothing here changes it.  A look-up
# that fails is an error, and never an empty answer.
package Detour::Survey;

use strict;
use warnings;

use Cwd qw(realpath);
use File::Basename;
use File::Temp;
use JSON::PP;
use List::Util qw(first);

use Detour::Config qw($CONFIG addresses_of as_file config_of names_in);
use Detour::Firewall;
use Detour::Network;
use Detour::Nodes qw(all_nodes detourctl read_file run run_on);

our $ACCEPTED = '/etc/detour/accepted.json';
our $STATE = '/var/lib/detour-proxmox';
our $REMOVAL = "$STATE/removal-v1.json";

# ---- devices -------------------------------------------------------------------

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

# The LUNs of a volume group by their links, each with its "name" in CONFIG and its "alias".
sub group_luns {
    my ($group, $config) = @_;
    my (%name_of, %below, %luns);

    for my $name (names_in($config, 'lun')) {
        my $device = $config->{"lun $name"}{device};
        my $link = -e $device && lun_link($device) or next;

        $name_of{$link} = $name;
        $below{ disk("/dev/detour/$name") } = $link if -e "/dev/detour/$name";
    }
    for (split /\n/, run('pvs failed', qw(pvs --noheadings --options), 'pv_name,vg_name')) {
        my ($volume, $its_group) = split;

        next if ($its_group // '') ne $group;
        die "volume group $group lacks a physical volume: see pvs\n" if $volume !~ m{^/};
        my $link = $below{ disk($volume) =~ s/(?<=\d)p\d+$//r } // lun_link($volume)
            // die "volume group $group is on $volume, which is neither a multipath device nor an "
            . "NVMe namespace: set up multipath first\n";

        $luns{$link} = { name => $name_of{$link}, alias => attribute(disk($link), 'dm/name') };
    }
    die "LVM finds no volume group $group: check this node's paths\n" if !%luns;
    return \%luns;
}

# The device-mapper names of the volumes that LVM knows, and can therefore move.
sub known_volumes {
    return { map { basename($_) => 1 } split ' ', run('lvs failed', qw(lvs --all --noheadings --options lv_dm_path)) };
}

# immovable USER... - those that are no such volume.  A volume that another node has deleted
# stays mapped here.  Snapshots and pools have layers with a suffix.
sub immovable {
    my $known = known_volumes();

    return grep { !(/^volume (.*)/ && ($known->{$1} || $known->{ "$1" =~ s/(?<!-)-[a-z]+$//r })) } @_;
}

# guests_naming PATTERN - this node's guests with a matching line in their settings.
sub guests_naming {
    my ($pattern) = @_;

    return map { 'guest ' . basename($_, '.conf') }
        grep { (read_file($_) // '') =~ /^\w+:.*$pattern/m } glob '/etc/pve/{qemu-server,lxc}/*.conf';
}

# An empty LUN can still be a guest's disk, which detourctl prove cannot see from another node.
sub check_spare {
    my ($link) = @_;
    my $wwid = $link =~ s{.*/(dm-uuid-mpath|nvme)-}{}r;
    my $alias = -e $link && attribute(disk($link), 'dm/name') || $wwid;
    my @users = (volumes_on($link), guests_naming(qr{(\Q$wwid\E|/dev/mapper/\Q$alias\E)(,|$)}m));

    die "the spare LUN is in use by @{[ join ', ', @users ]}: use an empty LUN\n" if @users;
}

# ---- detour --------------------------------------------------------------------

# plugins LUN - the status of each plugin that runs for it.
sub plugins {
    my ($lun) = @_;

    return if !grep { -e } glob "/run/detour/plugin-$lun-*.sock";
    return map { $_->{answer} // die "a plugin of LUN $lun does not respond: see detourctl status\n" }
        grep { $_->{socket} =~ /\bplugin-/ } detourctl('status', $lun)->{processes}->@*;
}

# unmoved_mark LUN - a file that exists while detour.conf has the LUN, but LVM uses it directly.
sub unmoved_mark { return "$STATE/$_[0].unmoved" }

# check_moved [LUN...] - no node is halfway with any other LUN.  detourctl init would turn its
# queueing off, so its guests would get errors without paths.
sub check_moved {
    my %is_exempt = map { $_ => 1 } @_;

    for my $node (all_nodes()) {
        my $marks = run_on($node, 'ssh failed', qw(sh -c), 'echo ' . unmoved_mark('*'));

        die "node $node: LUN $_ is only partly set up: repeat the interrupted setup or remove "
            . "first\n" for grep { !$is_exempt{$_} } $marks =~ m{/([\w.-]+)\.unmoved}g;
    }
}

# survey [GROUP] - with the LUNs of that volume group.
sub survey {
    my ($group) = @_;
    my $owner = Detour::Config::owner();
    my $config = $owner ? config_of(PVE::INotify::nodename()) : undef;
    my $removal = read_file($REMOVAL);
    my $files = $config ? $config->{self} : { ca => '/etc/detour/ca-cert.pem', cert => '/etc/detour/cert.pem' };

    return {
        owner => $owner, config => $config, text => read_file($CONFIG),
        ca => read_file($files->{ca}), has_certificate => defined read_file($files->{cert}),
        removal => defined $removal ? eval { decode_json($removal) } // die "$REMOVAL is damaged\n" : undef,
        luns => defined $group ? group_luns($group, $config // {}) : undef,
        time => time,
    };
}

sub check_software {
    run("the package $_ is missing", $_, '--version') for qw(detour-proxy detour-health);
    run('the package nbdkit-plugin-detour is missing', qw(nbdkit detour --dump-plugin));
}

# inspect TEXT - the result of detourctl check --dry-run with that detour.conf.  detourctl
# looks for the accepted findings beside that file.
sub inspect {
    my $dir = File::Temp->newdir;

    PVE::Tools::file_set_contents("$dir/detour.conf", @_);
    PVE::Tools::file_set_contents("$dir/accepted.json", $_) for read_file($ACCEPTED) // ();
    return detourctl(qw(check --dry-run --config), "$dir/detour.conf");
}

# rehearse TEXT - like inspect, with each LUN's "immovable" users.  It dies if init would.
sub rehearse {
    my ($text) = @_;
    my $file = as_file($text);

    check_software();
    my $config = Detour::Config::parse($text);

    detourctl(qw(init --dry-run --config), "$file");
    my $result = inspect($text);

    $_->{immovable} = [immovable($_->{users}->@*)] for $result->{luns}->@*;
    for my $peer (names_in($config, 'host')) {
        Detour::Network::check_reachable($peer, $_, $config->{"host $peer"}{port}, Detour::Firewall::is_enabled())
            for addresses_of($config, $peer);
    }
    return $result;
}

# check_removable LUN... - all users of these LUNs can continue without detour.
sub check_removable {
    for my $lun (@_) {
        my $device = "/dev/detour/$lun";
        my @plugins = plugins($lun);
        my @volumes = map { "volume $_" } volumes_on($device);
        my $route = (first { $_ ne 'local' } map { $_->{route}{phase} } @plugins) // (@plugins ? 'local' : 'missing');

        # An unused plugin that has never opened its LUN must not block the way back.
        die "the route of LUN $lun is $route: wait until detourctl status shows local\n"
            if $route eq 'redirected' || (@volumes && $route ne 'local');
        my $disk = -e $device ? disk($device) : "detour/$lun";
        my @users = (
            immovable(@volumes), guests_naming(qr{/(dev|run)/detour/\Q$lun\E(-part\d+|\.nbd|\.fast)?(?![\w.-])}),
            (map { "the plugin $_" } grep { $_ ne 'main' } map { $_->{client} } @plugins),
            (map { "file system $_" } read_file('/proc/mounts') =~ m{^/dev/\Q$disk\E(?:p\d+)? (\S+)}mg),
        );

        die "LUN $lun has users that LVM cannot move: @{[ join ', ', @users ]}\n" if @users;
    }
    detourctl(qw(init --dry-run --undo), @_) if @_;
}

1;
