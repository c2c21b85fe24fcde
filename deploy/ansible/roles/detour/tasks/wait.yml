# SPDX-License-Identifier: BSD-3-Clause
# The next host is not touched until this one has its LUNs.
---
- name: Wait until each LUN is served over local paths
  vars:
    instance: "{{ item.split('@')[1] }}"
  ansible.builtin.command: >-
    detourctl --json --client {{ 'main status ' ~ instance if item is match('plugin@') else instance ~ ' status' }}
  register: detour_status
  until: >-
    'local' in ((detour_status.stdout or '{}') | from_json).processes | default([])
      | map(attribute='answer.route.phase', default='') | list
  retries: "{{ detour_retries }}"
  delay: 2
  changed_when: false
  failed_when: >-
    'local' not in ((detour_status.stdout or '{}') | from_json).processes | default([])
      | map(attribute='answer.route.phase', default='') | list
  loop: "{{ detour_plugins }}"
  when: not ansible_check_mode
