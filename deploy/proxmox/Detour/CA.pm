# SPDX-License-Identifier: BSD-3-Clause
# The cluster's CA, which every node can use to sign certificates.
#
# It is a directory of detour-pki, stored as one archive: the cluster file system has no
# file modes, and replaces one file atomically.  No service reads it.  A node's key never
# leaves that node.
package Detour::CA;

use strict;
use warnings;

use File::Temp;

use Detour::Config qw(addresses_of as_file config_of);
use Detour::Nodes qw(ask_nodes attempt copy has_file read_file run run_on);

our $ARCHIVE = '/etc/pve/priv/detour-ca-v1.tar.gz';
my $CERTIFICATE_S = 1826 * 86400;    # the default of detour-pki

sub pki { my $dir = shift; return run('the CA failed', qw(detour-pki --dir), "$dir", @_) }

# In memory, so that the key reaches no further disk.
sub new_directory { return File::Temp->newdir('/run/detour-ca.XXXXXX') }

# open_ca [DIRECTORY] - the administrator's directory, or a temporary copy of the archive.
sub open_ca {
    return $_[0] if defined $_[0];
    my $dir = new_directory();

    run("$ARCHIVE is damaged, so restore or delete it", qw(tar -xzf), $ARCHIVE, '-C', "$dir");
    return $dir;
}

sub save {
    my ($dir) = @_;

    return if !ref $dir;
    my $packed = File::Temp->new(DIR => '/run');

    run('tar failed', qw(tar -czf), "$packed", '-C', "$dir", '.');
    PVE::Tools::file_set_contents($ARCHIVE, read_file("$packed"));
}

# The text of the CA's certificate; false if the cluster has no archive.
sub certificate {
    return '' if !defined read_file($ARCHIVE);
    my $dir = open_ca();

    return read_file("$dir/ca-cert.pem") // die "$ARCHIVE holds no CA\n";
}

sub create {
    my ($cluster) = @_;
    my $dir = new_directory();

    pki($dir, 'init', $cluster);
    save($dir);
}

sub destroy { unlink $ARCHIVE or $!{ENOENT} or die "cannot remove $ARCHIVE: $!\n" }

# is_same CERTIFICATE CERTIFICATE - a renewed CA keeps its key.
sub is_same {
    my @keys = map {
        my $file = as_file($_);

        run('a CA certificate is damaged', qw(openssl x509 -noout -pubkey -in), "$file");
    } @_;

    return $keys[0] eq $keys[1];
}

# A certificate from another CA would cut the node off from its peers.
sub check_trusted {
    my ($dir, $node, $files) = @_;
    my $ours = read_file("$dir/ca-cert.pem") // die "there is no CA in $dir\n";

    return if !has_file($node, $files->{ca});
    my $trusted = run_on($node, 'cat failed', 'cat', $files->{ca});

    grep { is_same($ours, $_) } $trusted =~ /(-----BEGIN .*?-----END .*?\n)/sg
        or die "node $node trusts another CA in $files->{ca}: name that CA's directory\n";
}

# The CA records a certificate before the node gets it, so that it can always be revoked.
sub sign {
    my ($dir, $node, $files, @addresses) = @_;
    my $request = as_file(run_on($node, 'no key was created', qw(detour-pki request), $files->{key}, $node));

    pki($dir, qw(sign --renew), "$request", $node, @addresses);
    save($dir);
    copy($node, "$dir/hosts/$node-cert.pem", $files->{cert});
}

sub copy_trust {
    my ($dir, $node, $files) = @_;

    copy($node, "$dir/ca-cert.pem", $files->{ca});
    copy($node, "$dir/ca-crl.pem", $files->{crl}) if $files->{crl};
}

# certify DIRECTORY NODE FILES ADDRESS... - FILES is the section [self].  DIRECTORY is undef
# for the cluster's CA; only then does the node get the CA's certificate and CRL too.
sub certify {
    my ($named, $node, $files, @addresses) = @_;
    my $dir = open_ca($named);

    check_trusted($dir, $_, $files) for PVE::INotify::nodename(), $node;
    copy_trust($dir, $node, $files) if !defined $named;
    sign($dir, $node, $files, @addresses);
}

# hosts_with DIRECTORY valid|revoked - the hosts with such a certificate, as keys.
sub hosts_with { return { pki($_[0], 'show') =~ /^(\S+) +($_[1]) /mg } }

# is_revoked HOST - the cluster's CA has revoked all of its certificates.
sub is_revoked {
    my ($host) = @_;
    my $dir = certificate() && open_ca() or return 0;

    return hosts_with($dir, 'revoked')->{$host} && !hosts_with($dir, 'valid')->{$host};
}

# revoke HOST FILES-BY-NODE - with the cluster's CA.  Those nodes get the new CRL.
sub revoke {
    my ($host, $files) = @_;
    my $dir = open_ca();

    pki($dir, 'revoke', $host) if hosts_with($dir, 'valid')->{$host};
    save($dir);
    copy($_, "$dir/ca-crl.pem", $files->{$_}{crl}) for grep { $files->{$_}{crl} } sort keys %$files;
}

# renew [DIRECTORY] - the command.  The services load the new files by themselves.
sub renew {
    my ($named) = @_;
    my $owners = ask_nodes('owner');
    my %config = map { $_ => config_of($_) } grep { $owners->{$_} } keys %$owners;
    my @nodes = sort keys %config or die "detour is not set up: run detour-proxmox setup\n";

    die "the cluster has no $ARCHIVE: name the CA's directory\n" if !defined $named && !certificate();
    my $dir = open_ca($named);

    check_trusted($dir, $_, $config{$_}{self}) for @nodes;
    if (!defined $named) {
        my ($expires) = attempt(qw(openssl x509 -checkend), $CERTIFICATE_S, '-in', "$dir/ca-cert.pem");

        pki($dir, 'renew') if $expires;
        for my $host (grep { !defined $owners->{$_} } sort keys hosts_with($dir, 'valid')->%*) {
            next if grep { $_->{"host $host"} } values %config;
            pki($dir, 'revoke', $host);
            print "$host has left the cluster: its certificates are revoked\n";
        }
        save($dir);
        copy_trust($dir, $_, $config{$_}{self}) for @nodes;
    }
    for my $node (@nodes) {
        sign($dir, $node, $config{$node}{self}, addresses_of($config{$node}, $node));
        print "node $node: certificate renewed\n";
    }
}

1;
