# SPDX-License-Identifier: BSD-3-Clause
# Stand-ins for the functions of Proxmox VE that detour's plugin and its tests call.
# tests/cli/proxmox-pvesm.sh runs the same checks against the real ones.
use strict;
use warnings;

package PVE::INotify {
    sub nodename { return (($ENV{NODE} // 'n1') =~ /(.*)/)[0] }    # untainted, as from uname()
}

package PVE::Cluster {
    sub cfs_update { }
    sub get_clinfo { return { cluster => { name => 'production' } } }
    sub check_cfs_quorum { die "cluster not ready - no quorum?\n" if -e '/run/no-quorum' }
    sub cfs_lock_firewall { eval { $_[2]->() } }
    sub get_config { open my $file, '<', "/etc/pve/$_[0]" or return undef; return join '', <$file> }

    my %announced;    # the nodes of a test share one process
    sub broadcast_node_kv { $announced{ $_[0] }{ PVE::INotify::nodename() } = $_[1] }
    sub get_node_kv { return $announced{ $_[0] } }

    sub log_msg {
        open my $file, '>>:utf8', '/run/cluster-log' or die $!;
        print $file "$PVE::SafeSyslog::tag @_\n";
    }

    # /run/members has a line "NODE 1" or "NODE 0" for each node of a cluster.
    sub get_members {
        open my $file, '<', '/run/members' or return undef;
        return { map { /(\S+) (\d)/ ? ($1 => { online => $2 }) : () } <$file> };
    }
}

package PVE::SafeSyslog {
    our $tag = 'unknown';
    sub initlog { $tag = $_[0] }
}

package PVE::QemuConfig {
    sub lock_config { local $ENV{LOCKED_GUEST} = $_[1]; return $_[2]->() }
}

package PVE::SSHInfo {
    sub get_ssh_info { return $_[0] }
    sub ssh_info_to_command { return ['on-node', $_[0]] }
}

package PVE::RESTEnvironment {
    our $in_task = 0;
    sub is_worker { return $in_task }
}

package PVE::RPCEnvironment {
    sub setup_default_cli_env { }
    sub get { return __PACKAGE__ }

    sub fork_worker {
        my ($class, $type, $id, $user, $work) = @_;
        local $PVE::RESTEnvironment::in_task = 1;
        local $0 = "task UPID:n1:00000001:00000002:00000003:$type:" . ($id // '') . ":$user:";

        return $work->();
    }
}

package PVE::Tools {
    use File::Temp;
    use IPC::Open3;

    sub upid_read_status { return 'OK' }    # a task that fails here has died

    sub shellquote { return $_[0] =~ m{^[\w\@=/:,.-]+\z} ? $_[0] : "'" . $_[0] =~ s/'/'\\''/gr . "'" }
    sub file_get_contents { open my $file, '<', $_[0] or die $!; return join '', <$file> }
    sub file_set_contents { open my $file, '>', $_[0] or die $!; print $file $_[1] }

    sub run_command {
        my ($command, %option) = @_;
        my $errors = File::Temp->new(DIR => '/run');
        my $pid = open3(my $in, my $out, '>&' . fileno $errors, @$command);

        local $_;
        close $in;
        $option{outfunc}->(s/\n//r) while <$out>;
        waitpid $pid, 0;
        my $status = $? & 127 ? -1 : $? >> 8;
        seek $errors, 0, 0;
        $option{errfunc}->(s/\n//r) while <$errors>;
        return $status;
    }
}

package PVE::Storage::Plugin {
    sub lookup { return { detour => 'PVE::Storage::Custom::DetourPlugin' }->{ $_[1] } }

    sub cluster_lock_storage { local $ENV{LOCKED} = "$_[1] shared=$_[2]"; $_[4]->() }

    sub parse_config {
        my ($class, $name, $text) = @_;
        my (%storages, $storage, $number);

        for (split /\n/, $text) {
            $number++;
            if ($_ eq '') {
                undef $storage;
            } elsif (!$storage && /^(dir|iscsi|lvm|detour): (\S+)$/) {
                $storage = $storages{$2} = { type => $1 };
            } elsif ($storage && /^\s+(\S+)\s+(.*\S)/) {
                my ($key, $value) = ($1, $2);
                $storage->{$key} = $key eq 'nodes' ? { map { $_ => 1 } split /,/, $value } : $value;
            } else {
                warn "file $name line $number cannot be parsed\n";
            }
        }
        return { ids => \%storages };
    }
}

package PVE::Storage {
    my $FILE = '/etc/pve/storage.cfg';

    sub APIVER { return $ENV{APIVER} // 12 }
    *APIAGE = sub { return $ENV{APIAGE} // APIVER() - 9 } if !defined &APIAGE;
    sub lock_storage_config { alarm 60; $_[0]->(); alarm 0 }
    sub path { return $_[1] =~ s{^local:}{/var/lib/vz/}r }

    sub config {
        open my $file, '<', $FILE or die $!;
        return PVE::Storage::Plugin->parse_config($FILE, join '', <$file>);
    }

    sub write_config {
        my $storages = $_[0]{ids};

        open my $file, '>', $FILE or die $!;
        for my $name (sort keys %$storages) {
            my %keys = $storages->{$name}->%*;

            $keys{nodes} = join ',', sort keys $keys{nodes}->%* if $keys{nodes};
            print $file delete $keys{type}, ": $name\n";
            print $file map({ "\t$_ $keys{$_}\n" } sort keys %keys), "\n";
        }
    }

    sub activate_storage {
        my ($cfg, $name) = @_;
        my $storage = $cfg->{ids}{$name} // die "no storage $name\n";
        my $plugin = PVE::Storage::Plugin->lookup($storage->{type});

        activate_storage($cfg, $1) if ($storage->{base} // '') =~ /^([^:]+):/;
        system 'iscsiadm', '--login' if $storage->{type} eq 'iscsi';
        $plugin->activate_storage($name, $storage) if $plugin;
    }

    sub use_storage { activate_storage($_[0], $_[1] =~ s/:.*//r); system $_[2] }
    sub activate_volumes { use_storage($_[0], $_[1][0], 'lvchange') }
    sub vdisk_alloc { use_storage(@_[0, 1], 'lvcreate') }
    sub vdisk_free { use_storage(@_[0, 1], 'lvremove') }
    sub vdisk_list { use_storage(@_[0, 1], 'lvs') }
    sub volume_list { use_storage(@_[0, 1], 'lvs') }

    sub storage_info {
        my ($cfg) = @_;

        for my $name (grep { $cfg->{ids}{$_}{type} ne 'iscsi' } sort keys $cfg->{ids}->%*) {
            my $storage = $cfg->{ids}{$name};
            my $plugin = PVE::Storage::Plugin->lookup($storage->{type});

            activate_storage($cfg, $name);
            my $active = !$plugin || ($plugin->status($name, $storage))[3];
            print "$name $storage->{type} ", $active ? "active\n" : "inactive\n";
        }
    }

    $INC{"PVE/$_.pm"} = __FILE__ for qw(RESTEnvironment Storage/Plugin Tools);
    require PVE::Storage::Custom::DetourPlugin;
}

1;
