# SPDX-License-Identifier: BSD-3-Clause
# Brings the hosts of the group "detour" to the state that the inventory describes.
# The variables are explained in roles/detour/defaults/main.yml.
---
# A play for a group without hosts would be skipped, and count as success.
- name: Find the cluster
  hosts: all:localhost
  any_errors_fatal: true
  gather_facts: false
  tasks:
    - name: Refuse a group without hosts
      ansible.builtin.fail:
        msg: >-
          The inventory has no hosts in the group {{ detour_group | default('detour') }}.
          Its groups are: {{ groups | join(', ') }}. Name another with -e detour_group=NAME.
      run_once: true
      when: groups[detour_group | default('detour')] | default([]) | length == 0

- name: Validate the inventory
  hosts: "{{ detour_group | default('detour') }}"
  become: true
  any_errors_fatal: true
  gather_facts: false
  tasks:
    - ansible.builtin.import_role: {name: detour, tasks_from: validate}

- name: Remove what is marked absent, one host at a time
  hosts: "{{ detour_group | default('detour') }}"
  become: true
  any_errors_fatal: true
  gather_facts: false
  serial: 1
  tasks:
    - ansible.builtin.import_role: {name: detour, tasks_from: stop}

- name: Install, configure and upgrade, one host at a time
  hosts: "{{ detour_group | default('detour') }}"
  become: true
  any_errors_fatal: true
  gather_facts: false
  serial: 1
  tasks:
    - ansible.builtin.import_role: {name: detour, tasks_from: install}

- name: Check the result
  hosts: "{{ detour_group | default('detour') }}"
  become: true
  gather_facts: false
  tasks:
    - ansible.builtin.import_role: {name: detour, tasks_from: finish}
