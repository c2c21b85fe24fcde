# SPDX-License-Identifier: BSD-3-Clause
# The hook takes a host without detour for a dead one, and then keeps VMs from
# starting.  So it is installed only after all hosts are set up.
---
- name: Look for libvirt
  ansible.builtin.stat:
    path: /etc/libvirt/qemu.conf
    get_checksum: false
  register: detour_libvirt

- name: Install the libvirt hook
  when: detour_libvirt_hook | bool and detour_libvirt.stat.exists
  block:
    - name: Create libvirt's hook directory
      ansible.builtin.file:
        path: /etc/libvirt/hooks/qemu.d
        state: directory
        mode: "0755"

    - name: Link the hook
      ansible.builtin.file:
        src: /usr/sbin/detour-vm-hook
        dest: /etc/libvirt/hooks/qemu.d/detour
        state: link
        force: true
        follow: false
      register: detour_hook

    - ansible.builtin.import_tasks: libvirt.yml
