# SPDX-License-Identifier: BSD-3-Clause
---
- name: Have libvirt look for hooks again
  ansible.builtin.shell: |
    for unit in libvirtd virtqemud; do
        ! systemctl --quiet is-active $unit || systemctl reload $unit || exit
    done
  changed_when: true
  when: detour_hook is changed or detour_interrupted | bool
