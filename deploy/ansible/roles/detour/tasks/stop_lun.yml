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

- name: Refuse to leave writers behind on a reserved LUN
  vars:
    everywhere: "{{ detour_uninstall | bool or detour_lun.state == 'absent' }}"
    volumes: "{{ (detour_undo.stdout | from_json).next | map('first') | select('eq', 'vgchange') | list }}"
    reserved: >-
      {{ 'reserved' in ((detour_status.stdout or '{}') | from_json).processes | default([])
         | map(attribute='answer.lun_status.reservation.state', default='') | list }}
  ansible.builtin.assert:
    quiet: true
    that: not (reserved | bool and (everywhere | bool or volumes | length > 0))
    fail_msg: >-
      {{ detour_lun.name }} is reserved, so it cannot be written without detour.
      {{ 'Run this playbook with detour_reserve=never, then detourctl unreserve ' ~ detour_lun.name
         if everywhere | bool else 'Deactivate its volumes on this host' }}.

- name: Refuse to stop {{ detour_lun.name }} under a VM on its socket
  # detour-device has one connection of its own.  03 is the state "connected".
  ansible.builtin.shell: |
    connections=$(awk -v path=/run/detour/{{ detour_lun.name }}.nbd \
        '$6 == "03" && $8 == path' /proc/net/unix | wc -l)
    case $(readlink /dev/detour/{{ detour_lun.name }}) in *nbd*) own=1 ;; *) own=0 ;; esac
    [ "$connections" -le "$own" ] ||
        { echo "VMs use the socket: move them with detour-move-vm --back" >&2; exit 1; }
  check_mode: false
  changed_when: false

- name: Return multipath and LVM to the LUN's own device
  ansible.builtin.import_tasks: init.yml
  vars:
    detour_init_arguments: [--undo, "{{ detour_lun.name }}"]

- name: Stop the block device
  block:
    - name: Stop detour-device@{{ detour_lun.name }}
      ansible.builtin.systemd:
        name: detour-device@{{ detour_lun.name }}
        state: stopped
        enabled: false

    # A device that is in use outlives its service.
    - name: Wait for the device to go
      ansible.builtin.wait_for:
        path: /dev/detour/{{ detour_lun.name }}
        state: absent
        timeout: 10
      when: not ansible_check_mode
  rescue:
    - name: Keep the device that is in use
      ansible.builtin.systemd:
        name: detour-device@{{ detour_lun.name }}
        state: started
        enabled: true

    - name: Restore its multipath and LVM settings
      ansible.builtin.import_tasks: init.yml

    - name: Report the device that is in use
      ansible.builtin.fail:
        msg: /dev/detour/{{ detour_lun.name }} is in use. Move its VMs with detour-move-vm --back.

- name: Stop detour-plugin@{{ detour_lun.name }}
  ansible.builtin.systemd:
    name: detour-plugin@{{ detour_lun.name }}
    state: stopped
    enabled: false
