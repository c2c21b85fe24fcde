# SPDX-License-Identifier: BSD-3-Clause
# Validates an array with detourctl prove, and gives the result to the other nodes.
package Detour::Proof;

use strict;
use warnings;

use Detour::Config qw(as_file);
use Detour::Nodes qw(detourctl has_file run_on write_on);

our $WITHOUT_RESERVATIONS = 'An array that cannot fence needs fence = drain, which setup does not configure: '
    . 'see "Arrays without reservations" in docs/proxmox.md';

# prove TEXT SPARE - with the planned detour.conf.  It dies unless the array is fit.
sub prove {
    my ($text, $spare) = @_;
    my $file = as_file($text);
    my $result = detourctl('prove', $spare, '--config', "$file");
    my ($failed) = grep { $_->{result} eq 'fail' } $result->{rules}->@*;

    die "the array of $spare is unfit, because it cannot fence ($failed->{rule}: $failed->{text}). "
        . "For the details, run detourctl prove $spare. $WITHOUT_RESERVATIONS\n" if $failed;
    # That option belongs to detourctl.
    die "the array was not validated on $spare: " . ($result->{reason} =~ s/--overwrite.*/use an empty LUN/r) . "\n"
        if $result->{verdict} ne 'fit';
    print "array $result->{array}{vendor} $result->{array}{product}: fit\n";
}

# The directory belongs to the user detour, who must not make root follow a link.
sub results_on {
    my ($node, $path) = @_;

    return if !has_file($node, $path);
    my $output = run_on($node, "$path must be a plain file", qw(sh -c),
        'echo BEGIN && dd if="$0" iflag=nofollow,nonblock status=none', $path);

    # A login script may print lines of its own first.
    return split /^/, $output =~ s/.*?^BEGIN\n//msr;
}

# share CONFIG NODE - the node keeps its other results, which may demand a LUN RESET.
sub share {
    my ($config, $node) = @_;
    my $path = "$config->{self}{statedir}/arrays";
    my @ours = results_on(PVE::INotify::nodename(), $path);
    my @theirs = results_on($node, $path);
    my %is_ours = map { $_ => 1 } @ours;
    my $merged = join '', (grep { !$is_ours{$_} } @theirs), @ours;

    write_on($node, $path, $merged) if $merged ne join '', @theirs;
}

1;
