# SPDX-License-Identifier: BSD-3-Clause
# Runs commands on the nodes of a Proxmox VE cluster, through its own ssh logins.
package Detour::Nodes;

use strict;
use warnings;

use Exporter 'import';
use Fcntl ':flock';
use File::Temp;
use JSON::PP;
use List::Util qw(uniq);
use POSIX ();

our @EXPORT_OK = qw(all_nodes ask_node ask_nodes attempt call copy detourctl has_file in_parallel
    is_on_node lock_cluster online_nodes read_file run run_on ssh_to wait_until write_on);

# The time limit of a command on a node.  With a limit, the command also has a process group
# of its own, so Ctrl-C does not reach it.
our $LIMIT_S;
our $MAY_BE_OFF = '';    # the node that leaves
my $TIMED_OUT = 124;    # the exit status of timeout(1)

# read_file PATH - undef only if the file does not exist.
sub read_file {
    my ($path) = @_;

    open my $file, '<', $path // '' or return $!{ENOENT} ? undef : die "cannot read $path: $!\n";
    local $/;
    return scalar(<$file>) // die "cannot read $path: $!\n";
}

# attempt COMMAND... - its exit status, its output, and why it failed.
sub attempt {
    my ($output, $error) = ('');
    my $status = PVE::Tools::run_command(
        [@_],
        outfunc => sub { $output .= "$_[0]\n" },
        errfunc => sub { $error = $_[0] =~ s/^(detour-proxmox|detourctl): (node \S+: )?|^\s+//r if $_[0] =~ /\S/ },
        noerr => 1,
    );

    $error //= join('; ', split /\n/, $output) || "exit status $status";
    return ($status, $output, $status == $TIMED_OUT ? 'timed out' : $error);
}

# run WHAT COMMAND... - its output; if it fails, WHAT begins the message.
sub run {
    my ($what, @command) = @_;
    my ($status, $output, $error) = attempt(@command);

    die "$what: $error\n" if $status;
    return $output;
}

# detourctl ARGUMENT... - its JSON result on this node, whether that is good or bad.
sub detourctl {
    my (undef, $output, $error) = attempt(qw(detourctl --json), @_);

    return eval { JSON::PP->new->decode($output) } // die "$error\n";
}

# wait_until SECONDS CODE - CODE dies while it is too early.  Its last message is passed on.
sub wait_until {
    my ($seconds, $condition) = @_;
    my $end = time + $seconds;

    until (eval { $condition->(); 1 }) {
        die $@ if time >= $end;
        sleep 2;
    }
}

# is_on_node STORAGE NODE
sub is_on_node { return !$_[0]{nodes} || $_[0]{nodes}{ $_[1] } }

sub online_nodes {
    my $members = PVE::Cluster::get_members() // {};

    return grep { $members->{$_}{online} } sort keys %$members;
}

# The words before a command for that node.
sub ssh_to {
    my ($node) = @_;

    return if $node eq PVE::INotify::nodename();
    return PVE::SSHInfo::ssh_info_to_command(PVE::SSHInfo::get_ssh_info($node))->@*;
}

sub command_for {
    my ($node, @command) = @_;
    my @ssh = ssh_to($node);

    return @ssh ? (@ssh, map { PVE::Tools::shellquote($_) } @command) : @command;
}

sub time_limit { return $LIMIT_S ? ('timeout', $LIMIT_S) : () }

# run_on NODE WHAT COMMAND... - like run.
sub run_on {
    my ($node, $what, @command) = @_;

    return run("node $node: $what", time_limit(), command_for($node, @command));
}

# ask_node NODE QUESTION - the answer of "detour-proxmox report" there.
sub ask_node {
    my ($node, $question) = @_;
    my $output = run_on($node, 'the package detour-proxmox is missing or fails',
        'detour-proxmox', 'report', $question);

    # A login script may print lines of its own first.
    return eval { decode_json(($output =~ /(.*)$/)[0]) }
        // die "node $node: detour-proxmox gave no report\n";
}

# All nodes of the cluster, which must be online.  $MAY_BE_OFF is left out while it is offline.
sub all_nodes {
    my $members = PVE::Cluster::get_members() // {};
    my @nodes = sort(uniq(PVE::INotify::nodename(),
        grep { $_ ne $MAY_BE_OFF || $members->{$_}{online} } keys %$members));

    for my $node (@nodes) {
        die "node $node is offline: start it, or remove it from the cluster\n"
            if @nodes > 1 && !$members->{$node}{online};
    }
    return @nodes;
}

# ask_nodes QUESTION - the answer of each node.  Only a node with the plugin answers.
sub ask_nodes { return { map { $_ => ask_node($_, $_[0]) } all_nodes() } }

# call NODE STEP ARGUMENT... - the result of that function of Detour::Steps there.
sub call {
    my ($node, $step, @arguments) = @_;
    my $output = run("node $node", time_limit(),
        command_for($node, qw(detour-proxmox step), $step, JSON::PP->new->ascii->encode(\@arguments)));

    return (eval { decode_json(($output =~ /(.*)$/)[0]) }
        // die "node $node: the step $step gave no result\n")->[0];
}

# in_parallel NODES CODE - the result of CODE by node.  CODE runs in a process of its own.
# When all have ended, it dies with the first node's error.
sub in_parallel {
    my ($nodes, $action) = @_;
    my $json = JSON::PP->new->ascii;
    my (%pid, %file);

    for my $node (@$nodes) {
        $file{$node} = File::Temp->new;
        $pid{$node} = fork // die "cannot fork: $!\n";
        next if $pid{$node};
        my $outcome = eval { +{ result => scalar $action->($node) } } // { error => "$@" };

        syswrite $file{$node}, $json->encode($outcome);
        POSIX::_exit(0);
    }
    waitpid $_, 0 for values %pid;
    return { map {
        my $outcome = eval { $json->decode(read_file("$file{$_}")) } // die "node $_: its check gave no result\n";

        ($_ => exists $outcome->{error} ? die $outcome->{error} : $outcome->{result});
    } @$nodes };
}

# Excludes other commands until this process exits.  A lock in /etc/pve would expire after
# two minutes.  So each command locks its own node, and then looks at all the others.
sub lock_cluster {
    my $here = PVE::INotify::nodename();
    my $busy = 'another detour-proxmox command is running';

    open our $LOCK, '>>', "/run/detour-proxmox.$here.lock" or die "cannot create a lock in /run: $!\n";
    flock $LOCK, LOCK_EX | LOCK_NB or die "node $here: $busy\n";
    for my $node (grep { $_ ne $here } all_nodes()) {
        run_on($node, 'ssh failed', qw(sh -c), 'flock --shared --nonblock "$0" echo free || [ $? = 1 ]',
            "/run/detour-proxmox.$node.lock") =~ /^free$/m or die "node $node: $busy\n";
    }
}

sub has_file {
    my ($node, $path) = @_;

    return run_on($node, 'ssh failed', qw(sh -c), '[ ! -e "$0" ] || echo found', $path) =~ /^found$/m;
}

# copy NODE FROM [TO] - the file appears complete and with its mode, or not at all.
sub copy {
    my ($node, $from, $to) = @_;
    my $mode = (stat $from)[2] // die "$from: $!\n";
    my $write = 'mkdir -p "${0%/*}" && new=$(mktemp "$0.XXXXXX") && cat >"$new" &&'
        . ' [ "$(wc -c <"$new")" = "$2" ] && chmod "$1" "$new" && sync "$new" && mv -T "$new" "$0"';

    $to //= $from;
    run("node $node: $to was not written", time_limit(), qw(sh -c), 'exec "$@" <"$0"', $from,
        command_for($node, qw(sh -c), $write, $to, sprintf('%o', $mode & 0777), (stat $from)[7]));
}

# write_on NODE PATH TEXT - like copy, for a file that everyone may read.
sub write_on {
    my ($node, $path, $text) = @_;
    my $file = File::Temp->new;

    print $file $text and close $file and chmod 0644, "$file" or die "cannot write $file: $!\n";
    copy($node, "$file", $path);
}

1;
