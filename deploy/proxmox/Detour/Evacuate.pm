# SPDX-License-Identifier: BSD-3-Clause
# Keeps this node in the HA manager's maintenance mode while it is redirected.
#
#   state   when                                             action   next
#   idle    redirected for the delay, and HA uses the node   enter    asked
#   asked   the manager has the request                      confirm  ours
#   asked   it has ignored the request                       yield    done
#   asked   an administrator sends a command too                      done
#   ours    an administrator sends a command                          done
#   ours    an administrator has ended the mode              yield    done
#   ours    local for the delay, or no other node is left    leave    done
#   done    local for the delay                              rearm    idle
package Detour::Evacuate;

use strict;
use warnings;

use List::Util qw(all max uniq);
use Time::HiRes qw(clock_gettime CLOCK_MONOTONIC);

use Detour::HA;
use Detour::Nodes qw(ask_node is_on_node online_nodes read_file run_on);

my $INTERVAL_S = 5;    # the manager takes commands every 10 s
my $POLLS_PER_S = 20;
my $RETRY_S = 60;
my $ANSWER_S = 300;    # a new manager needs two minutes to take over
my $REPEAT_S = 86400;  # after a second evacuation within this time,
my $DAMPED_S = 3600;   # the paths must be stable for this long

# decide RECORD VIEW DELAY_S - the action of the table, or "".
#
# RECORD has state, asked_s and repeated.  VIEW has now_s, route, route_s (its age),
# requested (the mode), in_use (HA would put guests here) and alone.
sub decide {
    my ($record, $view, $delay_s) = @_;
    my $state = $record->{state} // 'idle';
    my $lasts = sub { $view->{route} eq $_[0] && $view->{route_s} >= $_[1] };

    return $view->{in_use} && $lasts->('redirected', $delay_s) ? 'enter' : '' if $state eq 'idle';
    return $lasts->('local', $delay_s) ? 'rearm' : '' if $state eq 'done';
    if ($state eq 'asked') {
        return 'confirm' if $view->{requested};
        return $view->{now_s} - $record->{asked_s} > $ANSWER_S ? 'yield' : '';
    }
    return 'yield' if !$view->{requested};
    return 'leave' if $view->{alone} && $view->{route} =~ /^(local|redirected)$/;
    return $lasts->('local', max($delay_s, $record->{repeated} ? $DAMPED_S : 0)) ? 'leave' : '';
}

# The other nodes that may use all of this node's storages, also offline ones.
sub other_nodes {
    my ($status) = @_;
    my @storages = values Detour::HA::storages()->%*;

    return grep {
        my $node = $_;
        $node ne PVE::INotify::nodename() && all { is_on_node($_, $node) } @storages;
    } sort keys(($status->{node_status} // {})->%*);
}

sub check_targets {
    my ($status) = @_;
    my @others = other_nodes($status);
    my $needed = int(@others / 2) + 1;
    my $local = 0;

    for my $node (grep { Detour::HA::takes_guests($status, $_) } @others) {
        my $route = eval { ask_node($node, 'route') } // 'unknown';

        die "HA could choose node $node, which has no route\n" if $route eq 'no_route';
        $local++ if $route eq 'local';
    }
    die "it needs $needed other nodes with local paths, and finds $local\n" if $local < $needed;
}

# The number of commands for this node's mode.  They pass through this file on their
# way to the status, so read it first to miss none, and last to count none twice.
sub queued {
    my $node = PVE::INotify::nodename();

    return scalar(() = (read_file('/etc/pve/ha/crm_commands') // '') =~ /-node-maintenance \Q$node\E$/mg);
}

sub set_mode {
    run_on(PVE::INotify::nodename(), 'ha-manager failed', qw(ha-manager crm-command node-maintenance),
        $_[0], PVE::INotify::nodename());
}

sub enter {
    my ($record) = @_;
    my $node = PVE::INotify::nodename();

    check_targets(Detour::HA::status());
    return if queued();    # since the decision
    my $status = Detour::HA::status();
    my @containers = grep { /^ct:/ } Detour::HA::running_here($status);

    return if !Detour::HA::takes_guests($status, $node);
    die "HA would restart @containers\n" if @containers;

    my %asked = (state => 'asked', asked_s => time, nodes => [online_nodes()],
        repeated => time - ($record->{asked_s} // 0) < $REPEAT_S ? 1 : 0);

    Detour::HA::save('evacuation', \%asked);
    if (!eval { set_mode('enable'); 1 }) {
        my $error = $@;

        Detour::HA::save('evacuation', $record) if !queued();
        die $error;
    }
    Detour::HA::announce('warning', 'This node is redirected. It enters maintenance mode until failback.');
}

# The mode has no owner.  A request that watch_queue has missed, as during a reboot, leaves only a
# line in the journal of the node that was the manager.  Its wording changes, so every line about this
# node's mode is a doubt, apart from the beginning of ours.  The last node cannot wait for the others' journals.
sub may_be_requested_again {
    my ($record, $view) = @_;
    my $node = PVE::INotify::nodename();

    return grep { /(?<![\w-])\Q$node\E(?![\w-])/ && /maintenance/i && !/=> 'maintenance'/ } map {
        split /\n/, run_on($_, 'journalctl failed', qw(journalctl --quiet --output=cat --identifier=pve-ha-crm),
            "--since=\@$record->{asked_s}");
    } uniq online_nodes(), $view->{alone} ? () : $record->{nodes}->@*;
}

sub set_state {
    my ($record, $state) = @_;

    Detour::HA::save('evacuation', { %$record, state => $state });
}

sub leave {
    my ($record) = @_;
    my $stays = may_be_requested_again(@_);

    return if queued();
    set_mode('disable') if !$stays;
    set_state($record, 'done');
    Detour::HA::announce('info', $stays
        ? 'This node stays in maintenance mode, which an administrator may also have requested.'
        : 'This node leaves maintenance mode.');
}

# watch_queue RECORD SECONDS OURS - every request passes through the queue, where it stays for up to
# 10 s.  OURS is the number of our own.  Returns whether an administrator has taken over.
sub watch_queue {
    my ($record, $seconds, $ours) = @_;

    for (1 .. $seconds * $POLLS_PER_S) {
        if (queued() > $ours) {
            set_state($record, 'done');
            Detour::HA::announce('info', 'An administrator has taken over the maintenance mode.');
            return 1;
        }
        Time::HiRes::sleep(1 / $POLLS_PER_S);
    }
    return 0;
}

sub await_mode {
    my ($record, $node) = (Detour::HA::load('evacuation'), PVE::INotify::nodename());

    while (($record->{state} // '') eq 'asked' && abs(time - $record->{asked_s}) <= $ANSWER_S) {
        my $status = Detour::HA::status();

        return if ($status->{node_status}{$node} // '') eq 'maintenance';
        return if watch_queue($record, 1, Detour::HA::in_maintenance($status, $node) ? 0 : 1);
    }
}

# The pause between two steps.
sub rest {
    my $record = Detour::HA::load('evacuation');

    ($record->{state} // '') eq 'ours' ? watch_queue($record, $INTERVAL_S, 0) : sleep $INTERVAL_S;
}

my %ACTIONS = (
    enter => \&enter,
    leave => \&leave,
    confirm => sub { set_state($_[0], 'ours') },
    yield => sub {
        set_state($_[0], 'done');
        Detour::HA::announce('info', 'The evacuation is over: maintenance mode was ended or not accepted.');
    },
    rearm => sub { set_state($_[0], 'idle') },
);

# step MEMORY DELAY_S - MEMORY begins empty.  A failed action is announced once.
sub step {
    my ($memory, $delay_s) = @_;
    my $queued = queued();
    my ($status, $route) = (Detour::HA::status(), Detour::HA::route());
    my ($node, $clock_s) = (PVE::INotify::nodename(), clock_gettime(CLOCK_MONOTONIC));
    my $record = Detour::HA::load('evacuation');

    %$memory = (route => $route, since_s => $clock_s) if $route ne ($memory->{route} // '');
    return if $queued;
    my $view = {
        now_s => time,
        route => $route,
        route_s => $clock_s - $memory->{since_s},
        requested => Detour::HA::in_maintenance($status, $node),
        in_use => Detour::HA::takes_guests($status, $node) && !$status->{disarm}
            && scalar(keys(($status->{service_status} // {})->%*)),
        alone => !grep({ Detour::HA::takes_guests($status, $_) } other_nodes($status)),
    };
    my $action = decide($record, $view, $delay_s) or return;

    return if $clock_s < ($memory->{retry_s}{$action} // 0) || eval { $ACTIONS{$action}->($record, $view); 1 };
    my $text = ($action eq 'enter' ? 'This node is not evacuated' : 'The evacuation cannot continue')
        . ': ' . $@ =~ s/\n//gr;

    $memory->{retry_s}{$action} = $clock_s + $RETRY_S;
    Detour::HA::announce('warning', $text) if !$memory->{said}{$text}++;
}

# The command of detour-evacuate.service.
sub watch {
    my $delay_s = Detour::HA::delay_s(@_);
    my ($memory, $last) = ({}, '');

    local $Detour::Nodes::LIMIT_S = 60;
    while (1) {
        eval { step($memory, $delay_s); await_mode() };
        warn $@ if $@ && $@ ne $last;
        $last = $@;
        eval { rest(); 1 } or sleep $INTERVAL_S;
    }
}

1;
