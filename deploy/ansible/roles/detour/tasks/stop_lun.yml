# SPDX-License-Identifier: BSD-3-Clause
---
- name: Ask for the state of {{ detour_lun.name }}
  ansible.builtin.command: detourctl --json status {{ detour_lun.name }}
  register: detour_status
  check_mode: false
  changed_when: false
  failed_when: false

- name: Ask which volumes have to move off {{ detour_lun.name }}
  ansible.builtin.command: detourctl --json init --dry-run --undo {{ detour_lun.name }}
  register: detour_undo
  check_mode: false
  changed_when: false

- name: Make sure that {{ detour_lun.name }} can be written without detour
  vars:
    # A retired LUN gets no writer without detour, and release removes its reservation.
    everywhere: "{{ not detour_lun.retired | default(false) and (detour_uninstall | bool or detour_lun.state == 'absent') }}"
    volumes: "{{ (detour_undo.stdout | from_json).next | map('first') | select('eq', 'vgchange') | list }}"
    plugins: >-
      {{ ((detour_status.stdout or '{}') | from_json).processes | default([])
         | selectattr('answer.lun_status', 'defined') | map(attribute='answer') | list }}
    states: "{{ plugins | map(attribute='lun_status.reservation.state', default='') | list }}"
    # A plugin that is silent, or too old to say, counts as reserved.
    unreserved: >-
      {{ detour_lun.settings.fence != 'pr' or (states | length > 0
         and states | reject('in', ['pending', 'disabled']) | list | length == 0) }}
  when: volumes | length > 0 or (everywhere | bool and plugins | length > 0)
  block:
    - name: Refuse to leave writers behind on a reserved LUN
      ansible.builtin.assert:
        quiet: true
        that: unreserved | bool
        fail_msg: >-
          {{ detour_lun.name }} is reserved, or its plugin cannot say.
          {{ 'Run this playbook with reserve set to never first'
             if everywhere | bool else 'Deactivate its volumes on this host' }}.

    - name: Refuse to move volumes to paths that are down
      ansible.builtin.assert:
        quiet: true
        that: plugins | map(attribute='route.phase') | unique | list == ['local']
        fail_msg: "{{ detour_lun.name }} is not served over local paths. Restore them first."
      when: volumes | length > 0

    # "pending" is as old as the plugin's last reading of the keys.  A host without
    # paths cannot ask the array, and exits with 2.
    - name: Refuse a reservation that the plugin has not noticed
      ansible.builtin.command: detourctl unreserve --dry-run {{ detour_lun.name }}
      register: detour_reservation
      check_mode: false
      changed_when: false
      failed_when: detour_reservation.rc == 1
      when: "'pending' in states and 'disabled' not in states"

    # "disabled" is only the setting.  The command asks the array.
    - name: Remove the reservation if it is still there
      ansible.builtin.command: detourctl unreserve {{ detour_lun.name }}
      changed_when: false
      when: "'disabled' in states"

- ansible.builtin.import_tasks: unused.yml

- name: Return multipath and LVM to the LUN's own device
  ansible.builtin.import_tasks: init.yml
  vars:
    detour_init_arguments: [--undo, "{{ detour_lun.name }}"]

- ansible.builtin.import_tasks: stop_device.yml

- name: Wait for the plugin's writes to complete
  ansible.builtin.shell: |
    ! systemctl --quiet is-active detour-plugin@{{ detour_lun.name }} ||
        detourctl --client main settled {{ detour_lun.name }} --wait {{ detour_timeout }}s
  changed_when: false

- name: Stop detour-plugin@{{ detour_lun.name }}
  ansible.builtin.systemd:
    name: detour-plugin@{{ detour_lun.name }}
    state: stopped
    enabled: false

# Another LUN can get this name later.
- ansible.builtin.import_tasks: sockets.yml
  vars:
    detour_sockets: [{name: "{{ detour_lun.name }}", settings: {}, removed: true}]

# The LUN may be retired in a later run, and another one can have its device's name by then.
- name: Record the multipath device of {{ detour_lun.name }}
  ansible.builtin.shell: |
    set -e
    record={{ detour_absent_dir }}/{{ detour_lun.name | quote }}
    device=$(realpath --canonicalize-missing {{ detour_lun.settings.device | quote }})
    mkdir -p "${record%/*}"
    grep -s ^mpath- "/sys/class/block/${device##*/}/dm/uuid" >"$record" || rm "$record"
  changed_when: false
  when: detour_lun.state == 'absent'
