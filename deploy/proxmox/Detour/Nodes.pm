# SPDX-License-Identifier: BSD-3-Clause
# Runs commands on the nodes of a Proxmox VE cluster, through its own ssh logins.
package Detour::Nodes;

use strict;
use warnings;

use Exporter 'import';
use JSON::PP;
use List::Util qw(uniq);

our @EXPORT_OK = qw(ask_node ask_nodes is_on_node online_nodes read_file run run_on ssh_to);

# The time limit of run_on, for callers that no administrator can interrupt.
our $LIMIT_S;
my $TIMED_OUT = 124;    # the exit status of timeout(1)

sub read_file {
    open my $file, '<', $_[0] // '' or return undef;
    local $/;
    return scalar <$file>;
}

# run WHAT COMMAND... - its output; if it fails, WHAT begins the message.
sub run {
    my ($what, @command) = @_;
    my ($output, $error) = ('');
    my $status = PVE::Tools::run_command(
        \@command,
        outfunc => sub { $output .= "$_[0]\n" },
        errfunc => sub { $error = $_[0] =~ s/^detour-proxmox: //r },
        noerr => 1,
    );

    die "$what: " . ($status == $TIMED_OUT ? 'timed out' : $error // "exit status $status") . "\n" if $status;
    return $output;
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

# run_on NODE WHAT COMMAND... - like run.
sub run_on {
    my ($node, $what, @command) = @_;
    my @ssh = ssh_to($node);

    @command = (@ssh, map { PVE::Tools::shellquote($_) } @command) if @ssh;
    return run("node $node: $what", $LIMIT_S ? ('timeout', $LIMIT_S) : (), @command);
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

# ask_nodes QUESTION - the answer of each node.  Only a node with the plugin answers.
sub ask_nodes {
    my ($question) = @_;
    my $members = PVE::Cluster::get_members() // {};
    my @nodes = sort(uniq(PVE::INotify::nodename(), keys %$members));

    for my $node (@nodes) {
        die "node $node is offline: start it, or remove it from the cluster\n"
            if @nodes > 1 && !$members->{$node}{online};
    }
    return { map { $_ => ask_node($_, $question) } @nodes };
}

1;
