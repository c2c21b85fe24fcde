# SPDX-License-Identifier: BSD-3-Clause
# The control node needs the package detour-tools.
---
# ---- for each host ------------------------------------------------------------

# Required.  1 to 4095, part of the host's reservation keys.  Never change it.
detour_number:

# The host's name in detour.conf and in its certificate.  Default: its name in
# the inventory.
# detour_name: h1

# Its IP addresses for peers, one for each network.  Default: the address of its
# default route.
# detour_addresses: [10.0.1.1, 10.0.2.1]

# "absent" takes the host out of the cluster and revokes its certificate.  Add
# --limit '!HOST' and its detour_addresses if it is down for good.  On all hosts,
# "absent" uninstalls detour.
detour_state: present

# ---- for the cluster ----------------------------------------------------------

# The inventory group that is the cluster.
detour_group: detour
detour_cluster: detour
detour_cluster_number: 1

# Required.  For each LUN, any keys of a [lun] section: see detour.conf(5).
# These are the role's own:
#   state: absent         removes the LUN, once nothing uses it
#   state: retired        also removes its reservation and multipath device, so that
#                         the array can unmap it; it must be in no volume group
#   block_device: false   provides only the socket, not /dev/detour/NAME
#   socket_group: GROUP   lets QEMU's group use the socket, from the plugin's next start
#
# detour_luns:
#   vmstore: {device: /dev/mapper/vmstore}
#   archive: {device: /dev/mapper/archive, hosts: [h1, h2], reserve: auto}
detour_luns: {}

# "reserve" for LUNs that do not set it.  The role cannot see every initiator
# that writes to a LUN, so it leaves the reservation to "detourctl reserve".
detour_reserve: manual

# More keys for the [health] section.
detour_health: {}

# A directory on the control node with the .deb or .rpm files of one version.
# Empty: install from the hosts' repositories, and leave upgrades to them.
detour_packages: ""

# Restart the plugins after an upgrade, or when a host has left.  VMs pause for
# 1 to 4 s.
detour_restart_plugins: true

# The CA, on the control node.  The role creates it; back it up.  Empty: you put
# ca-cert.pem, ca-crl.pem, cert.pem and key.pem into /etc/detour yourself.
# Ansible reads no hidden directory as inventory.  An existing CA may lack the dot.
detour_pki_dir: >-
  {{ inventory_dir }}/{{ '' if (inventory_dir ~ '/detour-pki/ca-cert.pem') is exists else '.' }}detour-pki

# Each run renews the certificates that are due.  This renews all of them.
detour_renew_certificates: false

# The host on which "detourctl prove" ran.  Its result is copied to the others.
detour_arrays_from: ""

# Where libvirt is installed, keep VMs from starting while a dead host's writes
# may be in flight: see detour-vm-hook(8).  Without the hook, each host raises an
# alarm until you run "detourctl accept no-vm-hook".
detour_libvirt_hook: true

# Seconds to wait for a LUN, and for the peers.
detour_timeout: 60
