# SPDX-License-Identifier: BSD-3-Clause
# What the commands need to know about this node.  Nothing here changes it.  A look-up
# that fails is an error, and never an empty answer.
package Detour::Survey;

use strict;
use warnings;

use File::Temp;
use JSON::PP;
use List::Util qw(first uniq);

use Detour::Config qw($CONFIG as_file config_of luns_of names_in proxies_of);
use Detour::Device qw(attribute disk guests_naming lun_link volumes_on wwid_of);
use Detour::Firewall;
use Detour::Network;
use Detour::Nodes qw(all_nodes detourctl read_file run run_on wait_until);

our $ACCEPTED = '/etc/detour/accepted.json';
our $STATE = '/var/lib/detour-proxmox';
our $REMOVAL = "$STATE/removal-v1.json";
our $WAIT_S = $ENV{DETOUR_PROXMOX_WAIT_S} // 180;

# ---- devices -------------------------------------------------------------------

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

# An empty LUN can still be a guest's disk, which detourctl prove cannot see from another node.
sub check_spare {
    my ($link) = @_;
    my @users = Detour::Device::users_of($link);

    die "the LUN with the WWID @{[ wwid_of($link) ]} is in use by @{[ join ', ', @users ]}: use an empty LUN\n" if @users;
}

# check_empty LUN LINK - vgextend can take it, and destroys nothing.  After an interrupted
# extend, it may be on detour, and a physical volume without a group.
sub check_empty {
    my ($lun, $link) = @_;
    my $which = 'the LUN with the WWID ' . wwid_of($link);
    my %is_it = map { disk($_) => 1 } grep { -e } $link, "/dev/detour/$lun";
    my ($seen) = grep { $_->[0] && -e $_->[0] && $is_it{ disk($_->[0]) } } map { [split] }
        split /\n/, run('pvs failed', qw(pvs --all --noheadings --options), 'pv_name,pv_fmt,vg_name');
    my (undef, $format, $group) = @{ $seen // [] };

    die "$which belongs to volume group $group: use an empty LUN\n" if $group;
    die "$which holds data: use an empty LUN. If nobody needs that data, erase it with "
        . "blkdiscard --zeroout $link\n" if !$format && !Detour::Device::is_blank($link);
    die "$which is hidden from LVM: unless it belongs to a guest, add it to LVM's filter or devices file\n" if !$seen;
    check_unused($which, sub { (direct_guests($lun), map { Detour::Device::openers($_) } $link, "/dev/detour/$lun") });
}

# check_unused WHAT CODE - CODE lists no user.  udev and LVM open every device briefly.
sub check_unused {
    my ($what, $users) = @_;

    wait_until($WAIT_S / 20, sub {
        my @users = $users->();

        die "$what is in use by @{[ join ', ', @users ]}\n" if @users;
    });
}

# ---- detour --------------------------------------------------------------------

# plugins LUN - the status of each plugin that runs for it.
sub plugins {
    my ($lun) = @_;

    return if !grep { -e } glob "/run/detour/plugin-$lun-*.sock";
    return map { $_->{answer} // die "a plugin of LUN $lun does not respond: see detourctl status\n" }
        grep { $_->{socket} =~ /\bplugin-/ } detourctl('status', $lun)->{processes}->@*;
}

# direct_guests LUN - those that use detour without LVM.
sub direct_guests { return guests_naming(qr{/(dev|run)/detour/\Q$_[0]\E(-part\d+|\.nbd|\.fast)?(?![\w.-])}) }

sub own_luns { return map { luns_of(config_of($_), $_) } PVE::INotify::nodename() }

# check_local - the plugins that run can be reloaded or restarted.
sub check_local {
    for my $lun (own_luns()) {
        my $route = first { $_ ne 'local' } map { $_->{route}{phase} } plugins($lun);

        die "the route of LUN $lun is $route: wait until detourctl status shows local\n" if $route;
    }
}

# leaving_mark HOST - a file that exists from the host's removal from detour.conf until leave is complete.
sub leaving_mark { return "$STATE/$_[0].leaving" }

# unmoved_mark LUN - a file that exists while detour.conf has the LUN, but LVM uses it directly.
sub unmoved_mark { return "$STATE/$_[0].unmoved" }

# retired_mark LUN - a file with its link, from the moment that retire has found it empty.
sub retired_mark { return "$STATE/$_[0].retired" }

# check_moved [LUN...] - no node is halfway with any other LUN.  detourctl init would turn its
# queueing off, so its guests would get errors without paths.  Nor is a node halfway out.
sub check_moved {
    my %is_exempt = map { $_ => 1 } @_;

    for my $node (all_nodes()) {
        my $marks = run_on($node, 'ssh failed', qw(sh -c), join ' ', 'echo', unmoved_mark('*'), leaving_mark('*'));

        die "$1 has only partly left: repeat detour-proxmox leave $1 first\n" if $marks =~ m{/([\w.-]+)\.leaving};
        die "node $node: LUN $_ is only partly set up: repeat the interrupted setup, remove, retire or leave "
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
        addresses => Detour::Network::own_addresses(),
        leaving => { map { m{([^/]+)\.leaving$} ? ($1 => 1) : () } glob leaving_mark('*') },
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

    $_->{immovable} = [Detour::Device::immovable($_->{users}->@*)] for $result->{luns}->@*;
    Detour::Network::check_reachable(Detour::Firewall::is_enabled(), map { proxies_of($config, $_) } names_in($config, 'host'));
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
            Detour::Device::immovable(@volumes), direct_guests($lun),
            (map { "the plugin $_" } grep { $_ ne 'main' } map { $_->{client} } @plugins),
            (map { "file system $_" } read_file('/proc/mounts') =~ m{^/dev/\Q$disk\E(?:p\d+)? (\S+)}mg),
        );

        die "LUN $lun has users that LVM cannot move: @{[ join ', ', @users ]}\n" if @users;
        check_unused($device, sub { Detour::Device::openers($device) });
    }
    detourctl(qw(init --dry-run --undo), @_) if @_;
}

# check_dismissable HOST - this node can restart detour without that host.  A guest on a socket
# gets errors from that, unless it reconnects.
sub check_dismissable {
    my @guests = guests_naming(qr{^(?!.*reconnect).*/run/detour/});

    die "@{[ join ', ', @guests ]} would not survive a plugin's restart: give it a reconnect delay\n" if @guests;
    Detour::Config::without_host(read_file($CONFIG), @_);
    check_local();
}

# check_vacant STORAGE... - this node can do without detour's LUNs, which hold these storages.
sub check_vacant {
    my @luns = own_luns();
    my @guests = uniq map { guests_naming(qr/(^|[\s=])\Q$_\E:/) } @_;

    die "it has @{[ join ', ', @guests ]} on detour's storages: migrate its guests first\n" if @guests;
    check_removable(@luns);
    for my $lun (@luns) {
        check_unused("LUN $lun", sub { map { "volume $_" } Detour::Device::open_volumes("/dev/detour/$lun") });
    }
}

1;
