# SPDX-License-Identifier: BSD-3-Clause
# An inventory for detour.yml.  The role's defaults/main.yml has all variables.
detour:
  hosts:
    h1: {detour_number: 1, detour_addresses: [10.0.1.1, 10.0.2.1]}
    h2: {detour_number: 2, detour_addresses: [10.0.1.2, 10.0.2.2]}
    h3: {detour_number: 3, detour_addresses: [10.0.1.3, 10.0.2.3]}
  vars:
    ansible_user: root
    detour_cluster: production
    detour_packages: /root/detour/build/deb
    detour_luns:
      vmstore:
        device: /dev/mapper/vmstore
