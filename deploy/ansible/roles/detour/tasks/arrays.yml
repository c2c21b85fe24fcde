# SPDX-License-Identifier: BSD-3-Clause
---
- name: Read the result of detourctl prove
  ansible.builtin.slurp:
    src: /var/lib/detour/arrays
  delegate_to: "{{ detour_arrays_from }}"
  register: detour_arrays

- name: Copy the result of detourctl prove
  ansible.builtin.copy:
    content: "{{ detour_arrays.content | b64decode }}"
    dest: /var/lib/detour/arrays
    owner: root
    mode: "0644"
    backup: true
