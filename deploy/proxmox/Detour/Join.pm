# SPDX-License-Identifier: BSD-3-Clause
# Sets detour up on a new node, from a node that has it.  Every step can be repeated.
package Detour::Join;

use strict;
use warnings;

use File::Temp;
use Socket qw(inet_pton AF_INET AF_INET6);

use Detour::Nodes qw(ask_nodes read_file run run_on ssh_to);

my $CONFIG = '/etc/detour/detour.conf';
my $ARRAYS = '/var/lib/detour/arrays';

# A node's detour.conf with all defaults: for each section, like "host h1", its keys.
sub config_of {
    my ($node) = @_;
    my (%sections, $name);

    for (split /\n/, run_on($node, 'detour.conf is invalid', qw(detourctl config))) {
        $name = $1 if /^\[(.*)\]/;
        $sections{$name}{$1} = $2 if $name && /^(\w+) = (.*?)(?: +#.*)?$/;
    }
    return \%sections;
}

# The numbers are part of the reservation keys.  leave_out is a host.
sub numbers_of {
    my ($config, $leave_out) = @_;

    return join ', ', map { "$_ $config->{$_}{number}" }
        grep { /^(cluster|host .*)$/ && $_ ne "host $leave_out" } sort keys %$config;
}

sub check_numbers {
    my ($leave_out, @nodes) = @_;
    my $ours = numbers_of(config_of(PVE::INotify::nodename()), $leave_out);

    for my $node (@nodes) {
        die "node $node has other hosts or numbers in $CONFIG than this node ($ours)\n"
            if numbers_of(config_of($node), $leave_out) ne $ours;
    }
}

# A mistyped address would end up in every detour.conf and in the certificate.
sub check_addresses {
    my ($node, $addresses) = @_;
    my $binary = sub { inet_pton($_[0] =~ /:/ ? AF_INET6 : AF_INET, $_[0]) // '' };
    my %has = map { $binary->($_) => 1 } run_on($node, 'ip failed', qw(ip -o address)) =~ /\binet6? ([\da-f.:]+)/g;

    $has{ $binary->($_) } or die "node $node does not have the address $_\n" for split /,/, $addresses;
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
        . ' [ "$(wc -c <"$new")" = "$2" ] && chmod "$1" "$new" && mv -T "$new" "$0"';

    run("node $node: $from was not copied", qw(sh -c), 'exec "$@" <"$0"', $from, ssh_to($node),
        map { PVE::Tools::shellquote($_) }
        qw(sh -c), $write, $to // $from, sprintf('%o', $mode & 0777), (stat $from)[7]);
}

# The directory belongs to the user detour, who must not make root follow a link.
sub copy_arrays {
    my $plain = File::Temp->new;

    run("$ARRAYS must be a plain file", 'dd', "if=$ARRAYS", "of=$plain", 'iflag=nofollow,nonblock');
    chmod 0644, "$plain";
    copy($_[0], "$plain", $ARRAYS);
}

# The key never leaves the node.  files is the section [self].
sub create_certificate {
    my ($node, $addresses, $ca, $files) = @_;
    my $signed = "$ca/hosts/$node-cert.pem";
    my $request = File::Temp->new;

    print $request run_on($node, 'no key was created', qw(detour-pki request), $files->{key}, $node);
    close $request;
    run('the certificate was not signed', qw(detour-pki --dir), $ca, 'sign', -e $signed ? '--renew' : (),
        "$request", $node, split /,/, $addresses);
    copy($node, $signed, $files->{cert});
}

sub luns_of {
    my ($config, $node) = @_;

    return map { s/^lun //r }
        grep { /^lun / && grep { $_ eq $node } split /[,\s]+/, $config->{$_}{hosts} } sort keys %$config;
}

sub start_node {
    my ($node) = @_;
    my @units = qw(detour-proxy detour-health);

    push @units, 'detour-evacuate' if system(qw(systemctl --quiet is-enabled detour-evacuate)) == 0;
    push @units, map { ("detour-plugin\@$_", "detour-device\@$_") } luns_of(config_of($node), $node);
    run_on($node, 'multipath was not set up', qw(detour-proxmox init));
    run_on($node, 'detour does not start', qw(systemctl enable --now), @units);
    run_on($node, 'LVM was not set up', qw(detour-proxmox init));
    print "node $node: detour is set up\n";
}

# add_node NODE=ADDRESSES [CA-DIRECTORY]
sub add_node {
    my ($argument, $ca) = @_;
    my ($new, $addresses) = $argument =~ /^(\w[\w.-]*)=([\da-f.:,]+)\z/ai
        or die "write NODE=ADDRESS, with commas between the node's addresses for peers\n";
    my $here = PVE::INotify::nodename();
    my $owners = ask_nodes('owner');
    my @old = grep { $_ ne $new && $owners->{$_} } sort keys %$owners;

    die "$new is not a node of this cluster: run pvecm add there first\n" if !defined $owners->{$new};
    die "run this on another node, which has detour\n" if $new eq $here || !$owners->{$here};
    die "Ansible writes detour.conf: add $new to the inventory, and run the playbook\n"
        if grep { $_ eq 'ansible' } values %$owners;
    die "$CONFIG names this host in [self], so it cannot be copied: write it on $new first\n"
        if !$owners->{$new} && read_file($CONFIG) =~ /^\s*host\s*=/m;

    my $config = config_of($here);
    my $files = $config->{self};

    check_numbers($new, @old);
    run_on($_, "$new cannot be added", qw(detourctl init --dry-run), $argument) for @old;
    check_addresses($new, $addresses);
    if (!has_file($new, $files->{cert})) {
        die "node $new has no $files->{cert}: create it, or name the CA's directory\n" if !defined $ca;
        create_certificate($new, $addresses, $ca, $files);
    }
    # The peers must know the node before its keys appear on a LUN.
    for my $node (@old) {
        run_on($node, "$new was not added", qw(detour-proxmox init), $argument);
        run_on($node, 'the reload failed; it needs local routes', qw(systemctl try-reload-or-restart),
            qw(detour-proxy detour-health detour-plugin@* detour-vhost@*));
        print "node $node: $new is a peer\n";
    }
    copy($new, $_) for grep { $_ && -f && !has_file($new, $_) } $files->@{qw(ca crl)}, $CONFIG;
    copy_arrays($new) if -e $ARRAYS && !has_file($new, $ARRAYS);
    check_numbers('', @old, $new);
    start_node($new);
}

1;
