# SPDX-License-Identifier: BSD-3-Clause
# Protects the LVM storages of Proxmox VE, once all nodes run detour.
---
- name: Look for Proxmox VE
  ansible.builtin.stat:
    path: /etc/pve/storage.cfg
    get_checksum: false
  register: detour_proxmox

- name: Install the storage plugin from the repositories
  ansible.builtin.package:
    name: detour-proxmox
  when: detour_proxmox.stat.exists and not detour_packages

- name: Protect the LVM storages on detour
  vars:
    nodes: >-
      {{ ansible_play_hosts | map('extract', hostvars) | selectattr('detour_proxmox', 'defined')
         | selectattr('detour_proxmox.stat.exists') | map(attribute='inventory_hostname') | list }}
  ansible.builtin.command: detour-proxmox enable
  register: detour_enabled
  changed_when: "'nothing to do' not in detour_enabled.stdout"
  when: nodes[:1] == [inventory_hostname]
