# SPDX-License-Identifier: BSD-3-Clause
# The storage type "detour" of Proxmox VE: the base of an LVM storage on detour.
#
# Proxmox VE activates a storage's base before it uses the storage, so every
# start, restore, resize, allocation and removal passes activate_storage.  The
# LVM storage keeps its type, because Proxmox VE chooses QEMU's options by the
# type's name.  Its base is "STORAGE:FORMER-BASE" or "STORAGE:none".
package PVE::Storage::Custom::DetourPlugin;

use strict;
use warnings;

use base 'PVE::Storage::Plugin';
use Cwd ();
use JSON::PP qw(decode_json);
use PVE::RESTEnvironment;
use PVE::Tools;

use Detour::FormerNodes;

my $TESTED_API = 17;
my $BOOT_WAIT_S = 300;  # for the device, and for the services that detourctl asks
my $GONE_WAIT_M = 30;   # the HA manager gives up on a guest that fails too often
my $IS_OFF = '/usr/libexec/detour/node-is-off';

# Every command warns about any version but the node's own.  APIAGE says how many
# earlier versions the node still supports; beyond that, it refuses this plugin.
sub api {
    my $node = PVE::Storage::APIVER();

    return $node - PVE::Storage::APIAGE() <= $TESTED_API ? $node : $TESTED_API;
}

sub type { return 'detour' }

sub plugindata {
    return { content => [{ none => 1 }, { none => 1 }], 'sensitive-properties' => {} };
}

sub properties {
    return {
        'detour-luns' => {
            description => 'The LUNs in detour.conf that hold the volume group.',
            type => 'string',
            pattern => '\w[\w.-]*(,\w[\w.-]*)*',
        },
    };
}

# Without "disable", which would keep all guests from starting.
sub options {
    return {
        'detour-luns' => { fixed => 1 },
        map { $_ => { optional => 1 } } qw(content nodes shared),
    };
}

# The match also untaints the names.
sub luns { return $_[0]{'detour-luns'} =~ /(\w[\w.-]*)/ag }

sub missing_devices {
    return grep { !-e } map { "/dev/detour/$_" } @_;
}

# ask COMMAND... - its exit status and its output.
sub ask {
    my $output = '';
    my $status = PVE::Tools::run_command([@_],
        outfunc => sub { $output .= "$_[0]\n" }, errfunc => sub { }, noerr => 1);

    return ($status, $output);
}

# The storages that have this one as their base.
sub users_of {
    my ($storeid) = @_;

    return grep { ($_->{base} // '') =~ /^\Q$storeid\E:/ } values PVE::Storage::config()->{ids}->%*;
}

# The listed LUNs, and those that vgextend has added since.  LVM is asked only if
# the node has other LUNs.  A missing physical volume may be on any missing device.
sub group_luns {
    my ($storeid, $scfg) = @_;
    my %luns = map { $_ => 1 } luns($scfg);
    my @others = grep { !$luns{$_} } map { /\@(\w[\w.-]*)\.service\z/a }
        glob '/etc/systemd/system/*.wants/detour-device@*.service';

    return luns($scfg) if !@others;
    my %groups = map { $_->{vgname} // '' => 1 } users_of($storeid);
    my ($failed, $volumes) = ask(qw(pvs --noheadings --options), 'pv_name,vg_name');

    return luns($scfg), grep { !missing_devices($_) } @others if $failed;
    for (split /\n/, $volumes) {
        my ($volume, $group) = split;

        next if !$group || !$groups{$group};
        my $device = (Cwd::realpath($volume) // '') =~ s/(?<=\d)p\d+$//r;

        $luns{$_} = 1 for grep {
            $volume =~ m{^/} ? (Cwd::realpath("/dev/detour/$_") // '-') eq $device : missing_devices($_)
        } @others;
    }
    return sort keys %luns;
}

# route LUN... - the worst on this node: "no_route" while the array may serve others,
# "stalled", "unknown", "redirected" or "local".  It never waits for a LUN.
sub route {
    my %phase = map { $_ => 'unknown' } @_;
    my (undef, $text) = ask(qw(detourctl --json --client main status));
    my $status = eval { decode_json($text) } // return 'unknown';
    my %causes = map { $_->{cause} => $_->{status} // 'fail' }
        grep { grep { $phase{$_} } $_->{about}->@* } ($status->{causes} // [])->@*;

    return 'no_route' if $causes{no_route};
    return 'stalled' if grep { $causes{$_} } qw(array_down never_opened queued);
    for my $plugin (grep { $_ && $_->{route} } map { $_->{answer} } $status->{processes}->@*) {
        $phase{ $plugin->{lun} } &&= $plugin->{route}{phase};
    }
    my $is_local = !grep { $_ ne 'local' } values %phase;

    # A busy array must neither take the storage offline nor start an evacuation.
    return 'stalled' if $causes{hung} && ($causes{hung} eq 'fail' || !$is_local);
    return 'unknown' if grep { $_ eq 'unknown' } values %phase;
    return $is_local ? 'local' : 'redirected';
}

# refusal LUN... - why a guest that migrates to this node would stall; or false.
sub refusal {
    my @luns = @_;
    my $route = route(@luns);

    return 'this node has no route to the storage: run detourctl status' if $route eq 'no_route';
    for my $lun ($route eq 'redirected' ? @luns : ()) {
        my ($status, $reason) = ask(qw(detourctl can-host --lun), $lun);

        return $reason =~ s/\n//gr if $status == 1;
    }
    return '';
}

# This storage holds no volumes, so Proxmox VE only displays its status.  pvestatd asks
# every ten seconds, also while the node has no quorum and cannot change a mark.
sub status {
    my ($class, $storeid, $scfg) = @_;
    my @luns = luns($scfg);

    eval { Detour::FormerNodes::update_marks() };
    return (0, 0, 0, !missing_devices(@luns) && route(@luns) eq 'local' ? 1 : 0);
}

sub list_images { return [] }
sub deactivate_storage { return 1 }

# The only volume is the former base.  The SAN wizard asks for its device, so that it does not offer that LUN.
sub path {
    my ($class, $scfg, $volname) = @_;

    die "a storage of the type detour has no volume $volname\n" if $volname !~ /:/;
    return PVE::Storage::path(PVE::Storage::config(), $volname);
}

# Called while LVM finds no volume group.  The former base is no help: LVM ignores its device.
sub activate_volume {
    my ($class, $storeid, $scfg) = @_;

    die "$_ does not exist: run detourctl status\n" for missing_devices(luns($scfg));
    return 1;
}

# Proxmox VE says why it activates a storage only for a status call, and only in
# its newest releases.  Any caller that is not known to only read counts as a writer.
sub only_reads {
    my ($cache) = @_;

    return 1 if $cache && $cache->{status_only};
    for (my $depth = 1; my $function = (caller $depth)[3]; $depth++) {
        return 1 if $function =~ /^PVE::Storage::(storage_info|vdisk_list|volume_list)$/;
    }
    return 0;
}

# The guests of this node that a backup has locked.  A container's lock changes for its snapshot.
sub locked_guests {
    return map { m{(\d+)\.conf\z} } grep {
        my $settings = eval { PVE::Tools::file_get_contents($_) } // '';

        $settings =~ s/^\[.*//msr =~ /^lock:\s*(backup|snapshot)/m;
    } glob '/etc/pve/{qemu-server,lxc}/*.conf';
}

sub is_running {
    my ($vmid) = @_;

    return eval { PVE::QemuServer::Helpers::vm_running_locally($vmid) } || eval { PVE::LXC::check_running($vmid) };
}

# The type and the guest of this task.  Its process is named after its UPID, which has both.
# Source: RESTEnvironment.pm in pve-common.
sub task { return $0 =~ /^task UPID(?::[^:]*){4}:(\w+):(\d*):/ }

# A guest that runs here has passed the check, so its backup or snapshot need not wait.  Its
# other tasks do, because they can attach a volume of a failed node's guest.
#
# The backup of several guests is a task without a guest.  It locks one at a time before it activates
# any volume, and unlocks it before it frees the fleecing images.  Source: VZDump.pm in pve-manager.
sub serves_running_guest {
    my ($type, $vmid) = task() or return 0;

    return !grep { !is_running($_) } $vmid || locked_guests() if $type eq 'vzdump';
    return $type =~ /^(qm|vz)(del)?snapshot$/ && is_running($vmid);
}

# An API request times out, and so does a task that holds a cluster lock, which
# Proxmox VE limits with an alarm.
sub may_wait {
    my $alarm_s = alarm 0;

    alarm $alarm_s;
    return !$alarm_s && PVE::RESTEnvironment->is_worker() && !$ENV{PVE_MIGRATED_FROM};
}

# Activating the former base logs in to its iSCSI target.  A failure is no
# error, because the device also appears when a peer can reach the LUN.
sub log_in {
    my ($storeid) = @_;
    my $cfg = PVE::Storage::config();

    for my $user (users_of($storeid)) {
        my ($former) = $user->{base} =~ /:([^:]+):/ or next;

        eval { PVE::Storage::activate_storage($cfg, $former) };
        die $@ if $@ =~ /^received interrupt/;    # the task was stopped
    }
}

# Returns nothing if the storage is ready, or the reason why it may be soon.
sub try_activate {
    my ($storeid, $scfg, $wait) = @_;

    # Before LVM is asked, which would hang without a route.
    if (my $reason = $ENV{PVE_MIGRATED_FROM} && refusal(luns($scfg))) {
        return $reason;
    }
    my @luns = missing_devices(luns($scfg)) ? luns($scfg) : group_luns($storeid, $scfg);

    if (my ($device) = missing_devices(@luns)) {
        log_in($storeid) if $wait;
        return "$device does not exist: run detourctl status";
    }
    # The source of a live migration has completed all of the guest's writes.
    return if $ENV{PVE_MIGRATED_FROM} || serves_running_guest();

    my $luns = join ',', @luns;
    my @said;
    my $status = PVE::Tools::run_command(
        [
            qw(detourctl gone --any --lun), $luns,
            $wait ? ('--follow', '--wait', "${GONE_WAIT_M}m") : (),
            '--off-if', $IS_OFF,
        ],
        outfunc => sub { $wait ? print "$_[0]\n" : push @said, $_[0] },
        errfunc => sub { push @said, $_[0] },
        noerr => 1,
    );
    return if $status == 0;
    return join '; ', "cannot ask the peers about LUN $luns", @said if $status == 2;
    die join('; ', "storage '$storeid': a failed node's writes to LUN $luns may still be "
        . "in flight", @said) . "\n";
}

# Proxmox VE starts guests one after another, so all tasks share one time limit.
# Otherwise each would delay the guests on other storages again.
sub waited_s {
    my ($marker) = @_;

    if (!-e $marker) {
        open my $file, '>', $marker or die "cannot create $marker: $!\n";
    }
    return time - ((stat $marker)[9] // time);
}

sub wait_for_former_nodes {
    my ($storeid, $wait) = @_;
    my (undef, $vmid) = task();
    my $end = time + 60 * $GONE_WAIT_M;
    my $last = '';

    return if !$vmid || serves_running_guest();
    Detour::FormerNodes::mark($vmid);
    return if $ENV{PVE_MIGRATED_FROM};
    while (my $reason = Detour::FormerNodes::obstacle($vmid)) {
        die "storage '$storeid': $reason\n" if !$wait || time >= $end;
        print "storage '$storeid' is waiting: $reason\n" if $reason ne $last;
        $last = $reason;
        sleep 1;
    }
}

sub activate_storage {
    my ($class, $storeid, $scfg, $cache) = @_;

    return if only_reads($cache);

    my $wait = may_wait();
    my $marker = "/run/$storeid.waiting";
    my $last = '';

    wait_for_former_nodes($storeid, $wait);
    while (my $reason = try_activate($storeid, $scfg, $wait)) {
        die "storage '$storeid': $reason\n" if !$wait || waited_s($marker) >= $BOOT_WAIT_S;
        print "storage '$storeid' is waiting: $reason\n" if $reason ne $last;
        $last = $reason;
        sleep 1;
    }
    unlink $marker;
    return;
}

1;
