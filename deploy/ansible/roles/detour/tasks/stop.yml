# SPDX-License-Identifier: BSD-3-Clause
# Stops serving the LUNs that this host no longer has, unless they are in use.
---
- name: Stop a LUN
  ansible.builtin.include_tasks: stop_lun.yml
  loop: "{{ detour_unwanted }}"
  loop_control:
    loop_var: detour_lun
    label: "{{ detour_lun.name }}"
  when: ('[lun ' ~ detour_lun.name ~ ']') in detour_deployed.stdout_lines

- name: Stop the proxy
  ansible.builtin.systemd:
    name: detour-proxy
    state: stopped
    enabled: false
  when: detour_state == 'absent' and detour_deployed.stdout | length > 0
