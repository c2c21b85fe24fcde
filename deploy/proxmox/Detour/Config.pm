# SPDX-License-Identifier: BSD-3-Clause
# Reads and edits detour.conf.  A CONFIG has the keys of each section, like "host h1", with
# all defaults.  A TEXT is the file itself, whose other lines an edit preserves.
package Detour::Config;

use strict;
use warnings;

use Exporter 'import';
use File::Temp;

use Detour::Nodes qw(read_file run run_on);

our @EXPORT_OK = qw($CONFIG addresses_of as_file config_of hosts_of luns_of names_in numbers_of proxies_of);
our $CONFIG = '/etc/detour/detour.conf';

# Who writes this node's detour.conf: "ansible" or "root"; false if there is none.
sub owner {
    my $text = read_file($CONFIG) // return '';

    return $text =~ /^# Written by the Ansible role/m ? 'ansible' : 'root';
}

# as_file TEXT - a temporary file, which exists as long as the result does.
sub as_file {
    my $file = File::Temp->new;

    print $file $_[0] and close $file or die "cannot write $file: $!\n";
    return $file;
}

sub parse_dump {
    my (%sections, $name);

    for (split /\n/, $_[0]) {
        $name = $1 if /^\[(.*)\]/;
        $sections{$name}{$1} = $2 if $name && /^(\w+) = (.*?)(?: +#.*)?$/;
    }
    return \%sections;
}

# config_of NODE, parse TEXT - the CONFIG.
sub config_of { return parse_dump(run_on($_[0], 'detour.conf is invalid', qw(detourctl config))) }

sub parse {
    my $file = as_file(@_);

    return parse_dump(run('detour.conf would be invalid', qw(detourctl config --config), "$file"));
}

# names_in CONFIG host|lun
sub names_in { return map { /^$_[1] (.*)/ } sort keys $_[0]->%* }

sub list_in {
    my ($config, $section, $key) = @_;
    my @items = $config->{$section} ? split /[,\s]+/, $config->{$section}{$key} : ();

    return @items;
}

# addresses_of CONFIG HOST, hosts_of CONFIG LUN
sub addresses_of { return list_in($_[0], "host $_[1]", 'address') }
sub hosts_of { return list_in($_[0], "lun $_[1]", 'hosts') }

# proxies_of CONFIG HOST - [ADDRESS, PORT, HOST] for each of its addresses.
sub proxies_of { return map { [$_, $_[0]{"host $_[1]"}{port}, $_[1]] } addresses_of(@_) }

sub luns_of {
    my ($config, $node) = @_;

    return grep { grep { $_ eq $node } hosts_of($config, $_) } names_in($config, 'lun');
}

# The numbers are part of the reservation keys.  leave_out is a host.
sub numbers_of {
    my ($config, $leave_out) = @_;

    return join ', ', map { "$_ $config->{$_}{number}" }
        grep { /^(cluster|host .*)$/ && $_ ne "host $leave_out" } sort keys %$config;
}

# ---- edits ---------------------------------------------------------------------

# section TEXT host|lun NAME - its heading, and the lines up to its last key.
sub section {
    my ($text, $kind, $name) = @_;
    my $heading = qr/^\h*\[\h*(?i:$kind)\h+"?\Q$name\E"?\h*\].*\n/m;

    return ($text =~ /($heading(?:(?:\h*(?:[#;].*)?\r?\n)*\h*\w.*\n?)*)/)[0]
        // die "cannot find [$kind $name] in $CONFIG\n";
}

sub without_section {
    my $section = section(@_);

    return $_[0] =~ s/^\n?\Q$section\E//mr;
}

sub lun_section { return section($_[0], lun => $_[1]) }
sub lists_hosts { return scalar(lun_section(@_) =~ /^\h*hosts\h*=/mi) }

# without_host TEXT HOST - also in the LUNs' lists.  It dies unless the result is valid.
sub without_host {
    my ($text, $host) = @_;
    my $config = parse($text);

    return $text if !$config->{"host $host"};
    for my $lun (grep { lists_hosts($text, $_) } luns_of($config, $host)) {
        my @others = grep { $_ ne $host } hosts_of($config, $lun)
            or die "$host is the last host of LUN $lun: remove its storage first, or, if $host is dead, "
            . "delete [lun $lun] from each $CONFIG\n";

        $text = with_lun_key($text, $lun, hosts => join ', ', @others);
    }
    $text = without_section($text, host => $host);
    parse($text);
    return $text;
}

sub with_lun_key {
    my ($text, $lun, $key, $value) = @_;
    my $old = lun_section($text, $lun);
    my $new = $old;

    $new =~ s/^\h*$key\h*=[^\r\n]*/$key = $value/mi or $new =~ s/\n?\z/\n$key = $value\n/;
    return $text =~ s/^\Q$old\E/$new/mr;
}

# for_any_host TEXT - without the host's own name in [self].
sub for_any_host { return $_[0] =~ s/^\h*host\h*=.*\n?//mir }

1;
