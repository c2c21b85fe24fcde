#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: deploy; needs: root namespaces libvirtd virsh qemu-system-x86_64
# The manual's <disk type='network'> under real libvirt daemons on two hosts.
#
# Goal: a verifying VM sees no error and no wrong data across a restart of the
# plugin, a failover, a backup, live migrations, and an outage of all paths that is
# longer than queue_limit.  tests/fault/vm/libvirt-device.sh has the other definition.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../lib/lab.sh"
# shellcheck source=tests/lib/libvirt.sh
. "$LAB_LIB/libvirt.sh"
if [[ ! ${LAB_DIR-} ]]; then
    [[ $(uname -m) == x86_64 ]] || skip_all "the VM needs x86_64"
fi
# shellcheck disable=SC2034 # the lab reads them
LAB_SOCKET=both LAB_LUN_SIZE=16M LAB_LUN_CONFIG+=$'\nqueue_limit = 8s'
lab_enter "$@"
LAB_HOSTS=(a b)
lab_up
disk=$(libvirt_disk "socket=./run/detour/vmstore" "$LAB_TOP"/{README.md,docs/*.md}) ||
    lab_failed "the manual has no such disk"
start_hosts
mkdir /run/detour
for host in a b; do
    ln -s vm.nbd "$LAB_RUN/$host/vmstore.nbd"
    ln -s vm.fast "$LAB_RUN/$host/vmstore.fast"
    libvirt_start $host "$LAB_RUN/$host" /run/detour
done

# libvirt before 9.2 ignores <reconnect>.
reconnects=yes
printf '9.2\n%s\n' "$(virsh --version)" | sort --version-sort --check=quiet || reconnects=no
diag "libvirt $(virsh --version)"
libvirt_story "$disk" $reconnects
lab_end
