#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: deploy; needs: root namespaces
# The storage plugin and detour-proxmox with an installed Proxmox VE.  The test has
# a cluster file system of its own, in local mode; the node's own is not touched.
set -u

# shellcheck source=tests/lib/tap.sh
. "$(dirname "$0")/../lib/tap.sh"
# shellcheck source=tests/lib/proxmox/node.sh
. "$(dirname "$0")/../lib/proxmox/node.sh"

PATH=$PATH:/usr/sbin
command -v pvesm >/dev/null || skip_all "this machine is no Proxmox VE node"
pve_enter "$@"
pve_install
# shellcheck source=tests/lib/proxmox/checks.sh
. "$PVE_TOP/tests/lib/proxmox/checks.sh"

rm -rf /var/lib/pve-cluster /etc/corosync /etc/hosts
mkdir -p /var/lib/pve-cluster /var/log/pve/tasks
echo '192.0.2.1 n1' >/etc/hosts # pmxcfs refuses a loopback address
pmxcfs --foreground --local 2>/run/pmxcfs.log &
soon test -L /etc/pve/local || { cat /run/pmxcfs.log && exit 1; }
# Proxmox VE logs in only if the portal accepts connections.
perl -MIO::Socket::INET -e '$s = IO::Socket::INET->new(LocalAddr => "127.0.0.1:3260", Listen => 9);
    1 while $s->accept' &
mkdir -p /etc/pve/nodes/n1/{qemu-server,lxc} /etc/pve/priv
diag "storage API $(perl -MPVE::Storage -e 'print PVE::Storage::APIVER')"

check_single_node
tap_end
