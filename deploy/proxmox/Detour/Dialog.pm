# SPDX-License-Identifier: BSD-3-Clause
# Shows a plan, asks for consent, and carries the plan out with its progress.
package Detour::Dialog;

use strict;
use warnings;

use Exporter 'import';

our @EXPORT_OK = qw(ask confirm each_node follow_plan);

my @SIGNALS = qw(INT TERM HUP PIPE);
my $STOPPED = "stopped at your request\n";
my $interrupted;

# ask QUESTION - the answer in lower case, with "y" for yes.  It dies if that is no.
sub ask {
    my ($question) = @_;

    local @SIG{@SIGNALS} = (sub { print "\n"; die "interrupted\n" }) x @SIGNALS;
    die "interrupted\n" if $interrupted;
    print "$question ";
    my $answer = <STDIN>;

    print "\n" if !-t STDIN || !defined $answer;
    die "there was no answer: use a terminal, or add --yes\n" if !defined $answer;
    $answer = lc $answer =~ s/^\s+|\s+\z//gr;
    die $STOPPED if $answer =~ /^no?$/;
    return $answer eq 'yes' ? 'y' : $answer;
}

# confirm OPTIONS QUESTION - dies unless the answer is yes.
sub confirm {
    my ($options, $question) = @_;

    die $STOPPED if !$options->{yes} && ask("$question [y/N]") ne 'y';
}

# each_node NODES CODE - one at a time.  CODE gets the node, and returns lines to print.
sub each_node {
    my ($nodes, $action) = @_;

    for my $node (@$nodes) {
        die "interrupted\n" if $interrupted;
        print "node $node: $_\n" for $action->($node);
    }
}

# A node must not stay halfway through a step, so a signal takes effect between steps.
sub note_signal {
    print STDERR "Stopping after this step.\n" if !$interrupted++;
    $SIG{INT} = 'DEFAULT';
}

# follow_plan OPTIONS QUESTION ADVICE STAGE... - a stage is [TITLE, CODE].  After a failure,
# ADVICE returns what to do next.  The result is false for a dry run.
sub follow_plan {
    my ($options, $question, $advice, @stages) = @_;

    print "\nPlan:\n", (map { "  $_. $stages[$_ - 1][0]\n" } 1 .. @stages), "\n";
    if ($options->{'dry-run'}) {
        print "Dry run: nothing was changed.\n";
        return 0;
    }
    confirm($options, $question);
    local @SIG{@SIGNALS} = (\&note_signal) x @SIGNALS;
    for my $number (1 .. @stages) {
        my ($title, $action) = $stages[$number - 1]->@*;

        eval {
            die "interrupted\n" if $interrupted;
            print "[$number/" . @stages . "] $title\n";
            $action->();
            1;
        } or die $@ . $advice->() . "\n";
    }
    return 1;
}

1;
