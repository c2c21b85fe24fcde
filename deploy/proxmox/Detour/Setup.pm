# SPDX-License-Identifier: BSD-3-Clause
# The command setup: moves a shared LVM storage onto detour while its guests run.
#
# The guests keep running wherever it stops.  No volume moves before every node has a peer, and
# no LUN is reserved while any node uses it without detour.
package Detour::Setup;

use strict;
use warnings;

use List::Util qw(uniq);

use Detour::CA;
use Detour::Config qw(addresses_of luns_of);
use Detour::Dialog qw(confirm each_node follow_plan);
use Detour::Firewall;
use Detour::Network;
use Detour::Nodes qw(call);
use Detour::Plan;
use Detour::Proof;
use Detour::Storage;

sub inspect {
    my ($plan, $node) = @_;

    return Detour::Plan::luns_in($plan, call($node, 'inspect', $plan->{texts}{$node}));
}

sub validate {
    my ($plan) = @_;
    my $here = PVE::INotify::nodename();

    Detour::Proof::prove($plan->{texts}{$here}, $_) for $plan->{spares}->@*;
    for my $lun (grep { $_->{array} ne 'fit' } inspect($plan, $here)) {
        die "there is no result for the array of LUN $lun->{lun}: add a --spare of that array\n";
    }
}

sub certify {
    my ($plan) = @_;
    my $config = $plan->{config};

    Detour::CA::create($config->{cluster}{name}) if !Detour::CA::certificate();
    each_node($plan->{uncertified}, sub {
        Detour::CA::certify(undef, @_, $config->{self}, addresses_of($config, @_));
        return 'certificate created';
    });
}

sub open_firewall { Detour::Firewall::allow($_[0]{config}, $_[0]{networks}->@*) }

sub start {
    my ($plan) = @_;

    each_node([sort keys $plan->{texts}->%*], sub {
        my ($node) = @_;

        Detour::Proof::share($plan->{config}, $node);
        call($node, 'start', $plan->{texts}{$node}, [grep { $plan->{links}{$_} } luns_of($plan->{config}, $node)],
            [uniq(($plan->{accepted}{$node} // [])->@*)]);
        return 'detour runs';
    });
    each_node($plan->{nodes}, sub { call(@_, 'await_peers', $plan->{luns}->@*); return });
}

sub move {
    my ($plan) = @_;

    each_node($plan->{nodes}, sub { ('its volumes use detour', call(@_, 'move', $plan->{luns}->@*)->@*) });
    Detour::Storage::protect_group($plan->{group});
}

sub reserve {
    my ($plan, $options) = @_;
    my $here = PVE::INotify::nodename();
    my @luns = grep { !call($here, 'is_reserved', $_) } $plan->{luns}->@*;

    confirm($options, 'The array will refuse writes from every machine but ' . join(', ', $plan->{nodes}->@*)
        . '. Reserve ' . join(', ', @luns) . '?') if @luns;
    each_node($plan->{nodes}, sub {
        for my $lun (grep { $_->{users}->@* } inspect($plan, @_)) {
            die "node $_[0]: LUN $lun->{lun} is in use without detour by " . join(', ', $lun->{users}->@*) . "\n";
        }
        return;
    });
    call($here, 'reserve', $_) for @luns;
    print "LUN $_: reserved\n" for $plan->{luns}->@*;
}

sub drill {
    my ($plan, $options) = @_;
    my $may_reset = $options->{yes};

    for my $lun ($plan->{luns}->@*) {
        each_node($plan->{nodes}, sub {
            my $drill = call(@_, 'drill', $lun, $may_reset);

            if ($drill->{result} eq 'resets') {
                confirm($options, 'On this array each fence resets the LUN, which can pause all guests '
                    . 'for 30 s or more. Run the drills?');
                $drill = call(@_, 'drill', $lun, $may_reset = 1);
            }
            return "the drill of $lun has passed before" if $drill->{result} eq 'earlier';
            my $untested = join ', ', ($drill->{peers_without_writes} // [])->@*;

            return sprintf "the drill of $lun passed; longest wait %.2f s%s", $drill->{longest_wait_ms} / 1000,
                $untested && "; no guest's write through $untested was tested";
        });
    }
}

sub check {
    my ($plan) = @_;
    my @findings;

    each_node($plan->{nodes}, sub {
        push @findings, map { +{ %$_, node => $_[0] } } grep { $_->{level} ne 'note' } call(@_, 'check')->{findings}->@*;
        return;
    });
    my @faults = grep { Detour::Plan::is_fault($_) } @findings;

    die join("\n  ", 'detourctl check reports faults:', Detour::Plan::describe(@faults)) . "\n" if @faults;
    print "Warning $_\n" for Detour::Plan::describe(@findings);
}

sub show {
    my ($plan) = @_;
    my $config = $plan->{config};

    print "\nStorage $plan->{storage}, volume group $plan->{group}:\n";
    print "  LUN $_: $plan->{links}{$_}\n" for $plan->{luns}->@*;
    for my $node ($plan->{nodes}->@*) {
        printf "  node %s: number %d, peer addresses %s\n", $node, $config->{"host $node"}{number}, join ', ',
            map { Detour::Network::describe($_, $plan->{surveys}{$node}{addresses} // []) } addresses_of($config, $node);
    }
    printf "  spare LUN: %s on %s, WWID %s\n", $_, PVE::INotify::nodename(), $plan->{wwids}{$_}
        for grep { $plan->{wwids}{$_} } $plan->{spares}->@*;
    print "Warning $_\n" for Detour::Plan::describe($plan->{warnings}->@*);
    print "Note $_\n" for Detour::Plan::describe($plan->{notes}->@*);
}

# setup OPTIONS STORAGE
sub setup {
    my ($options, $name) = @_;
    my $plan = Detour::Plan::make($options, $name);
    my $spares = join ', ', $plan->{spares}->@*;
    my @rules = Detour::Firewall::missing_rules($plan->{config}, $plan->{networks}->@*);
    my $changed;
    my $stage = sub {
        my ($title, $action) = @_;

        return [$title, sub { $changed = 1; $action->($plan, $options) }];
    };
    my $advice = sub {
        return 'No setting was changed.' if !$changed;
        return "To continue, repeat this command. To go back, run detour-proxmox remove $name.";
    };

    show($plan);
    follow_plan(
        $options, $spares ? "Overwrite $spares, and set up detour?" : 'Set up detour?', $advice,
        $spares ? ["Validate the array, which overwrites $spares", sub { validate($plan) }] : (),
        $plan->{uncertified}->@* ? $stage->('Create the certificates', \&certify) : (),
        @rules ? $stage->('Open the firewall for ' . join(', ', $plan->{networks}->@*), \&open_firewall) : (),
        $stage->('Start detour', \&start),
        $stage->('Configure LVM and multipath, and move the volumes, one node at a time', \&move),
        $stage->('Reserve the LUNs', \&reserve),
        $stage->('Drill a failover on each node', \&drill),
        $stage->('Check each node', \&check),
    ) or return;
    print "\nStorage $name is set up. Now run detour-site-test: a drill leaves the paths up.\n";
}

1;
