# SPDX-License-Identifier: BSD-3-Clause
# The steps that the commands run on one node.  Each can be repeated, and completes
# even if its caller has gone.
package Detour::Steps;

use strict;
use warnings;

use Fcntl ':flock';
use JSON::PP;
use List::Util qw(uniq);

use Detour::Config qw($CONFIG as_file config_of hosts_of names_in);
use Detour::Device qw(attribute disk volumes_on);
use Detour::Network;
use Detour::Nodes qw(attempt detourctl read_file run wait_until write_on);
use Detour::Plan;
use Detour::Survey;
use Detour::Volumes;

my $STATE = $Detour::Survey::STATE;
my $INITRAMFS_DUE = "$STATE/initramfs.due";
my $LVM_RULES = '/etc/udev/rules.d/68-detour-lvm.rules';
my $WAIT_S = $Detour::Survey::WAIT_S;

sub here { return PVE::INotify::nodename() }
sub systemctl { return run("systemctl @_", 'systemctl', @_) }
sub is_active { return system(qw(systemctl --quiet is-active), @_) == 0 }
sub remove_files { unlink $_ or $!{ENOENT} or die "cannot remove $_: $!\n" for @_ }

sub mark_unmoved { write_on(here(), Detour::Survey::unmoved_mark($_), '') for @_ }
sub mark_moved { remove_files(map { Detour::Survey::unmoved_mark($_) } @_) }

# With such a record, the services would reserve the LUN as soon as they start.
sub forget_luns {
    my ($config, @luns) = @_;

    remove_files("$config->{self}{statedir}/$_\@.reserved", "$STATE/$_.drilled") for @luns;
    mark_moved(@luns);
}

# configure ARGUMENT... - like init, but the initramfs is left for update_initramfs.
sub configure {
    my $plan = decode_json(run('detourctl failed', qw(detourctl --json init --yes), @_));
    my $undo = grep { $_ eq '--undo' } @_;
    my @commands = grep { $_->[0] ne 'update-initramfs' } $plan->{next}->@*;

    # init prints the other commands until they have had their effect, but this one only once.
    write_on(here(), $INITRAMFS_DUE, '') if @commands < $plan->{next}->@*;
    # multipath must queue for as long as volumes use it directly.
    @commands = ((grep { $_->[0] ne 'multipathd' } @commands), grep { $_->[0] eq 'multipathd' } @commands)
        if !$undo;
    run("$_->[0] failed", @$_) for @commands;
    return $plan->{notes};
}

sub update_initramfs {
    run('update-initramfs failed', qw(update-initramfs -u -k all)) if -e $INITRAMFS_DUE;
    remove_files($INITRAMFS_DUE);
}

# init ARGUMENT... - detourctl init, and the commands that it prints.  Returns its notes.
sub init {
    my $notes = configure(@_);

    update_initramfs();
    return $notes;
}

# local_plugin LUN - its status; it dies unless the route is local.
sub local_plugin {
    my ($lun) = @_;
    my ($plugin) = grep { $_->{client} eq 'main' } Detour::Survey::plugins($lun)
        or die "detour-plugin\@$lun does not run: see its journal\n";

    die "the route of LUN $lun is $plugin->{route}{phase}: see detourctl status\n"
        if $plugin->{route}{phase} ne 'local';
    return $plugin;
}

# ---- setup ---------------------------------------------------------------------

# start TEXT LUNS FINDINGS - writes detour.conf and starts the services.
sub start {
    my ($text, $luns, $accepted) = @_;
    my $old = Detour::Config::owner() ? config_of(here()) : {};

    forget_luns(Detour::Config::parse($text), grep { !$old->{"lun $_"} } @$luns);
    remove_files(map { Detour::Survey::retired_mark($_) } @$luns);
    write_on(here(), $CONFIG, $text) if $text ne (read_file($CONFIG) // '');
    mark_unmoved(grep { !-e "/dev/detour/$_" } @$luns);
    run('detourctl accept failed', qw(detourctl accept), @$accepted) if @$accepted;
    systemctl(qw(try-reload-or-restart detour-proxy detour-health));
    systemctl(qw(enable --now detour-proxy detour-health), map { "detour-plugin\@$_" } @$luns);
}

sub await_peers {
    for my $lun (@_) {
        wait_until($WAIT_S, sub {
            grep { $_->{state} eq 'ready' } local_plugin($lun)->{peers}->@*
                or die "no peer is ready for LUN $lun: see detourctl peers, and check the firewall\n";
        });
    }
}

# While a device exists without its filter, LVM sees each physical volume twice and activates
# nothing.  So the devices start only now, and stop again if LVM was not pointed to them.
sub move {
    my @luns = @_;

    await_peers(@luns);
    my $notes = eval {
        systemctl(qw(enable --now), map { "detour-device\@$_" } @luns);
        -e "/dev/detour/$_" or die "/dev/detour/$_ is missing: see the journal of detour-device\@$_\n" for @luns;
        init();
    };
    if ($notes) {
        mark_moved(@luns);
        return [grep { /fstab/ } @$notes];
    }

    my $error = $@;
    my $rules = read_file($LVM_RULES) // '';

    stop_device($_) for grep { $rules !~ m{"detour/\Q$_\E"} && !volumes_on("/dev/detour/$_") } @luns;
    die $error;
}

sub is_reserved { return (local_plugin(@_)->{lun_status}{reservation}{state} // '') eq 'reserved' }

# The nodes may still be registering.
sub reserve {
    my ($lun) = @_;

    wait_until($WAIT_S, sub { run('detourctl reserve failed', qw(detourctl reserve), $lun) });
}

# drill LUN MAY-RESET - the drill's result, or "earlier", or "resets" if it needs consent.  A
# refused drill is repeated, because the last node's failback takes time.  A failed one never is.
sub drill {
    my ($lun, $may_reset) = @_;
    my $drill;

    return { result => 'earlier' } if -e "$STATE/$lun.drilled";
    wait_until($WAIT_S, sub {
        systemctl(qw(start detour-check));
        $drill = eval { detourctl('drill', $lun, $may_reset ? '--yes' : ()) }
            // { result => 'failed', reason => $@ =~ s/\n//r };
        return if $drill->{result} ne 'refused';
        die "the drill of $lun was refused: $drill->{reason}\n" if $drill->{reason} !~ /LUN RESET was not confirmed/;
        $drill->{result} = 'resets';
    });
    die "the drill of $lun failed: $drill->{reason}\n" if $drill->{result} !~ /^(passed|resets)$/;
    write_on(here(), "$STATE/$lun.drilled", '') if $drill->{result} eq 'passed';
    return $drill;
}

# admit NODE LUN... - adds the node to the hosts of these LUNs, for join.
sub admit {
    my ($node, @luns) = @_;
    my $config = config_of(here());
    my $text = read_file($CONFIG);

    $text = Detour::Config::with_lun_key($text, $_, hosts => join ', ', uniq(hosts_of($config, $_), $node)) for @luns;
    Detour::Config::parse($text);
    write_on(here(), $CONFIG, $text);
}

# ---- remove --------------------------------------------------------------------

sub stop_reserving {
    my $config = config_of(here());
    my @luns = grep { $config->{"lun $_"}{fence} eq 'pr' } @_;
    my $text = read_file($CONFIG);

    $text = Detour::Config::with_lun_key($text, $_, reserve => 'never') for @luns;
    Detour::Config::parse($text);
    write_on(here(), $CONFIG, $text);
    systemctl(qw(try-reload-or-restart detour-proxy detour-health));
    for my $lun (@luns) {
        next if eval { systemctl('try-reload-or-restart', "detour-plugin\@$lun"); 1 };
        # A plugin that has never opened its LUN refuses a reload.
        die $@ if volumes_on("/dev/detour/$lun");
        systemctl('try-restart', "detour-plugin\@$lun");
    }
}

# The reloaded services may still be registering.
sub unreserve {
    run('detourctl unreserve failed', qw(detourctl unreserve), $_[0], '--wait', $WAIT_S);
}

sub settle {
    run("writes to LUN $_[0] are still in flight", qw(detourctl --client main settled), @_, '--wait', $WAIT_S);
}

# A device that is in use outlives its service, and would hang without its plugin.
sub stop_device {
    my ($lun) = @_;

    systemctl(qw(disable --now), "detour-device\@$lun");
    return if eval { wait_until($WAIT_S / 10, sub { die if -e "/dev/detour/$lun" }); 1 };
    systemctl(qw(enable --now), "detour-device\@$lun");
    die "/dev/detour/$lun is still in use: stop the program that has it open\n";
}

# Points LVM to the LUNs' own devices.  Halfway it sees duplicates, as in move.  So after a
# failure, the LUNs that were on detour return to it.
sub leave_devices {
    my @luns = @_;
    my @moved = grep { -e "/dev/detour/$_" } @luns;
    my @unmoved = grep { !-e "/dev/detour/$_" } @luns;

    mark_unmoved(@luns);
    return if eval { configure('--undo', @luns); stop_device($_) for @luns; 1 };
    my $error = $@ =~ s/\n\z//r;

    die "$error\n" if !@moved;
    eval {
        systemctl(qw(enable --now), map { "detour-device\@$_" } @moved);
        configure(@unmoved ? ('--undo', @unmoved) : ());
        mark_moved(@moved);
        1;
    } or die "$error. This node may start no guest, because its return to detour failed too: $@";
    die "$error. This node stays on detour\n";
}

# All nodes register again after the reservation is removed, which can redirect one briefly.
sub move_back {
    my @luns = @_ or return;

    for my $lun (grep { volumes_on("/dev/detour/$_") } @luns) {
        wait_until($WAIT_S, sub { local_plugin($lun) });
        settle($lun);
    }
    leave_devices(@luns);
    update_initramfs();
    for my $lun (@luns) {
        settle($lun) if Detour::Survey::plugins($lun);
        systemctl(qw(disable --now), "detour-plugin\@$lun");
    }
}

sub stop_services {
    systemctl(qw(disable --now detour-proxy detour-health detour-evacuate detour-last-resort));
    systemctl(qw(stop detour-check));
}

sub remove_config {
    remove_files("$_[0]{self}{rundir}/check.json", $Detour::Survey::ACCEPTED, glob(Detour::Survey::leaving_mark('*')), $CONFIG);
}

# retire LUN... - takes them out of detour.conf.  The record keeps the old file for release.
sub retire {
    my @luns = @_;
    my $text = read_file($CONFIG) // return;
    my $config = config_of(here());

    write_on(here(), $Detour::Survey::REMOVAL, encode_json({ luns => \@luns, text => $text, config => $config }))
        if !defined read_file($Detour::Survey::REMOVAL);
    $text = Detour::Config::without_section($text, lun => $_) for grep { delete $config->{"lun $_"} } @luns;
    if (names_in($config, 'lun')) {
        Detour::Config::parse($text);
        write_on(here(), $CONFIG, $text);
        systemctl(qw(try-restart detour-proxy detour-health));
    } else {
        stop_services();
        remove_config($config);
    }
}

# The caller has seen the LUN's writes complete and its services stop on every node.  So
# those nodes are named, like powered-off ones, and need no detour-health.
sub release {
    my ($lun) = @_;
    my $record = decode_json(read_file($Detour::Survey::REMOVAL));
    my $file = as_file($record->{text});

    run('detourctl release failed', qw(detourctl release --config), "$file", $lun,
        grep { $_ ne here() } hosts_of($record->{config}, $lun));
}

# A proxy turns queueing off when it finds the paths down while no volume is active.
sub restore_queueing {
    my ($device) = @_;
    my $disk = -e $device && disk($device) or return;

    run('multipathd failed', qw(multipathd restorequeueing map), attribute($disk, 'dm/name'))
        if attribute($disk, 'dm/uuid') =~ /^mpath-/;
}

# The other files in detour's state directory stay: they number this node's keys.
sub end_removal {
    my $record = decode_json(read_file($Detour::Survey::REMOVAL) // return);

    restore_queueing($_->{device}) for map { $record->{config}{"lun $_"} // () } $record->{luns}->@*;
    forget_luns($record->{config}, $record->{luns}->@*);
    remove_files($Detour::Survey::REMOVAL);
}

# The CA's certificate goes last, because it tells whose files these are.
sub remove_certificates { remove_files(map { "/etc/detour/$_.pem" } qw(cert key ca-crl ca-cert)) }

# ---- retire --------------------------------------------------------------------

# mark_retired LINKS - by LUN.
sub mark_retired { write_on(here(), Detour::Survey::retired_mark($_), $_[0]{$_}) for keys $_[0]->%* }

# remove_device LUN LINK
sub remove_device { run("the device of LUN $_[0] was not removed", '/usr/libexec/detour/remove-device', @_) }

# ---- leave ---------------------------------------------------------------------

# withdraw - takes this node off detour.  Its volumes are deactivated first: on the LUN's own
# device, a guest would get errors from the reservation.  detour.conf goes last.
sub withdraw {
    my $config = config_of(here());
    my @luns = Detour::Survey::own_luns();

    Detour::Volumes::vacate(@luns);
    move_back(@luns);
    run('detourctl drain failed', qw(detourctl drain --wait), $WAIT_S) if is_active('detour-proxy');
    stop_services();
    restore_queueing($config->{"lun $_"}{device}) for @luns;
    forget_luns($config, @luns);
    remove_config($config);
}

# await_gone LUN HOST... - no write of these hosts, which run no detour, can reach the LUN any more.
sub await_gone {
    my ($lun, @hosts) = @_;

    run("writes to LUN $lun may still be in flight", qw(detourctl gone), @hosts, '--lun', $lun, '--wait', $WAIT_S,
        qw(--off-if /usr/libexec/detour/node-is-off));
}

# dismiss HOST - takes it out of detour.conf.  A reload cannot remove a host.
sub dismiss {
    my ($host) = @_;
    my @luns = grep { Detour::Survey::plugins($_) } Detour::Survey::own_luns();

    wait_until($WAIT_S, \&Detour::Survey::check_local);
    # That host may have carried this node's writes.
    run("writes to LUN $_ are still in flight", qw(detourctl settled), $_, '--wait', $WAIT_S) for @luns;
    write_on(here(), Detour::Survey::leaving_mark($host), '');
    write_on(here(), $CONFIG, Detour::Config::without_host(read_file($CONFIG), $host));
    systemctl(qw(try-restart detour-proxy detour-health));
    systemctl(qw(try-restart detour-plugin@* detour-vhost@*));
    wait_until($WAIT_S, sub {
        Detour::Survey::plugins($_) or die "no plugin of LUN $_ runs: see its journal\n" for @luns;
        Detour::Survey::check_local();
    });
}

# prune LUN - false if it is not reserved, as during setup and remove.  No key can be removed then.
sub prune {
    my ($lun) = @_;
    my $config = config_of(here());

    return 0 if $config->{"lun $lun"}{reserve} eq 'never' || !-e "$config->{self}{statedir}/$lun\@.reserved";
    run('detourctl prune failed', qw(detourctl prune), $lun);
    return 1;
}

sub end_leave { remove_files(Detour::Survey::leaving_mark(@_)) }

# ---- the command "step" --------------------------------------------------------

my %STEPS = (
    (map { $_ => Detour::Survey->can($_) } qw(survey rehearse inspect check_spare check_empty
        check_local check_removable check_dismissable check_vacant)),
    (map { $_ => __PACKAGE__->can($_) } qw(start await_peers move is_reserved reserve drill admit
        stop_reserving unreserve move_back retire release end_removal remove_certificates
        withdraw await_gone dismiss prune end_leave mark_retired remove_device)),
    (map { $_ => Detour::Volumes->can($_) } qw(deactivate stop_allocating move_volume reduce vacate)),
    inspect_with => sub { Detour::Survey::inspect(Detour::Plan::draft(read_file($CONFIG), @_)) },
    open_counts => \&Detour::Device::open_counts,
    networks => \&Detour::Network::candidates,
    check => sub { systemctl(qw(start detour-check)); detourctl('check') },
);

# serve STEP JSON - the other end of Detour::Nodes::call.  It waits for the step that an
# interrupted command has left running.
sub serve {
    my ($name, $arguments) = @_;
    my $step = $STEPS{$name} // die "this node has another version of detour-proxmox: install the same one on all nodes\n";

    open my $lock, '>>', '/run/detour-proxmox.' . here() . '.step' or die "cannot create a lock in /run: $!\n";
    wait_until($WAIT_S, sub { flock $lock, LOCK_EX | LOCK_NB or die "an earlier step is still running\n" });
    print JSON::PP->new->ascii->encode([scalar $step->(decode_json($arguments)->@*)]), "\n";
}

1;
