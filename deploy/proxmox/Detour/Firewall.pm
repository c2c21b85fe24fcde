# SPDX-License-Identifier: BSD-3-Clause
# detour's rules in the cluster's firewall.  Their comment marks them, and survives edits in
# the web interface.
package Detour::Firewall;

use strict;
use warnings;

use List::Util qw(uniq);

use Detour::Config qw(names_in);
use Detour::Nodes qw(read_file);

my $FILE = '/etc/pve/firewall/cluster.fw';
my $SITE_TEST_PORT = 10812;
my $MARK = '# detour-proxmox';
my $OUR_RULE = qr/^\|?(?:IN|OUT) .*\Q$MARK\E\h*\r?(?:\n|\z)/m;

sub is_enabled { return (read_file($FILE) // '') =~ /^\h*enable:\h*[1-9]/mi ? 1 : 0 }
sub has_our_rules { return scalar((read_file($FILE) // '') =~ $OUR_RULE) }

# missing_rules CONFIG NETWORK... - a firewall that is configured but off needs them too.
sub missing_rules {
    my ($config, @networks) = @_;
    my $text = read_file($FILE) // return;
    my $ports = join ',', uniq((map { $config->{"host $_"}{port} } names_in($config, 'host')),
        $config->{health}{port}, $SITE_TEST_PORT);
    my @kinds = ('IN ACCEPT -source', $text =~ /^\h*policy_out:\h*(DROP|REJECT)/mi ? 'OUT ACCEPT -dest' : ());

    return grep { $text !~ /^\Q$_\E\s/m }
        map { my $kind = $_; map { "$kind $_ -p tcp -dport $ports" } uniq @networks } @kinds;
}

# edit CODE - CODE changes $_, under the lock that the firewall's API takes.
sub edit {
    my ($change) = @_;

    PVE::Cluster::cfs_lock_firewall('cluster', undef, sub {
        local $_ = read_file($FILE) // return;

        PVE::Tools::file_set_contents($FILE, $_) if $change->();
    });
    die $@ if $@;
}

# allow CONFIG NETWORK... - the rules come first, before any that drops.
sub allow {
    my $rules = join '', map { "$_ $MARK\n" } missing_rules(@_) or return;

    edit(sub { s/^(\h*\[rules\]\h*\r?)(?:\n|\z)/$1\n$rules/mi or $_ .= "\n[RULES]\n$rules" });
    print "firewall: the nodes may use detour's ports\n";
}

sub remove_rules {
    return if !has_our_rules();
    edit(sub { s/$OUR_RULE//g });
    print "firewall: detour's rules are removed\n";
}

1;
