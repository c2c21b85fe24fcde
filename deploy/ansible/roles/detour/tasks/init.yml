# SPDX-License-Identifier: BSD-3-Clause
# Runs "detourctl init" with detour_init_arguments, and the commands that it names.
---
- name: Write the multipath and LVM settings
  vars:
    arguments: "{{ detour_init_arguments | default([]) }}"
  # With --check, the new detour.conf has not been written.
  ansible.builtin.shell:
    cmd: |
      {% if ansible_check_mode and not arguments %}
      draft=$(mktemp) && trap 'rm "$draft"' EXIT && cat >"$draft" || exit
      detourctl --config "$draft" --json init --dry-run
      {% else %}
      detourctl --json init {{ '--dry-run' if ansible_check_mode else '--yes' }} {{ arguments | map('quote') | join(' ') }}
      {% endif %}
    stdin: "{{ lookup('ansible.builtin.template', 'detour.conf.j2') if ansible_check_mode and not arguments else omit }}"
  register: detour_init
  check_mode: false
  changed_when: detour_init.rc == 0 and (detour_init.stdout | from_json).changes

- name: Show the changes to those settings
  ansible.builtin.debug:
    msg: "{{ item.diff.splitlines() }}"
  loop: "{{ (detour_init.stdout | default('{}') | from_json).files | default([]) }}"
  loop_control:
    label: "{{ item.path }}"
  when: ansible_diff_mode

- name: Put the settings into effect, and move active volumes
  ansible.builtin.command:
    argv: "{{ item }}"
  loop: "{{ (detour_init.stdout | default('{}') | from_json).next | default([]) }}"
  changed_when: true
  register: detour_init_command
  # libvirt may be stopped.  detourctl check then reports the pool.
  failed_when: detour_init_command.rc | default(0) != 0 and item[0] != 'detour-fix-pool'
