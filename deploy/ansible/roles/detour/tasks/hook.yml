# SPDX-License-Identifier: BSD-3-Clause
# The package links the hook once.  This restores the link, or removes it.
---
- name: Look for libvirt
  ansible.builtin.stat:
    path: /etc/libvirt/qemu.conf
    get_checksum: false
  register: detour_libvirt

- name: Install or remove the libvirt hook
  when: detour_libvirt.stat.exists
  block:
    - name: Create libvirt's hook directory
      ansible.builtin.file:
        path: /etc/libvirt/hooks/qemu.d
        state: directory
        mode: "0755"
      when: detour_libvirt_hook | bool

    - name: Link or unlink the hook
      ansible.builtin.file:
        src: "{{ '/usr/sbin/detour-vm-hook' if detour_libvirt_hook | bool else omit }}"
        dest: /etc/libvirt/hooks/qemu.d/detour
        state: "{{ 'link' if detour_libvirt_hook | bool else 'absent' }}"
        force: true
        follow: false
      register: detour_hook

    - ansible.builtin.import_tasks: libvirt.yml
