# SPDX-License-Identifier: BSD-3-Clause
# What needs all hosts to be done.
---
- name: Remove detour's keys from the LUNs that it no longer serves
  vars:
    # The first of the LUN's hosts does it, and names the others, on which this run has stopped the LUN.
    first: "{{ detour_members | selectattr('host', 'in', ansible_play_hosts) | map(attribute='name') | select('in', item.hosts) | list }}"
  ansible.builtin.command:
    argv: "{{ ['detourctl', '--config', '/dev/stdin', 'release', item.name] + first[1:] }}"
    stdin: "{{ lookup('ansible.builtin.template', 'detour.conf.j2', template_vars={'detour_with_absent': true}) }}"
  changed_when: true
  any_errors_fatal: true # detour-health must stay on the other hosts, to report hung writes
  loop: "{{ detour_unwanted }}"
  loop_control:
    label: "{{ item.name }}"
  when:
    - detour_uninstall | bool or item.state == 'absent'
    - item.settings.fence == 'pr' and first[:1] == [detour_self]
    - ('[lun ' ~ item.name ~ ']') in detour_loaded.splitlines()

- name: Remove the device of a retired LUN
  ansible.builtin.include_tasks: retire.yml
  loop: "{{ detour_retired }}"
  loop_control:
    loop_var: detour_lun
    label: "{{ detour_lun.name }}"

- name: Remove the keys of the hosts that have left
  vars:
    first: >-
      {{ detour_members | selectattr('host', 'in', ansible_play_hosts) | selectattr('state', 'eq', 'present')
         | map(attribute='name') | select('in', item.hosts) | list }}
  ansible.builtin.command: detourctl prune {{ item.name }}
  register: detour_pruned
  changed_when: detour_pruned.stdout | length > 0
  failed_when: detour_pruned.rc > 1
  loop: "{{ detour_wanted }}"
  loop_control:
    label: "{{ item.name }}"
  when:
    - detour_leaving | length > 0 or 'hosts' in item.settings
    - item.settings.fence == 'pr' and first[:1] == [detour_self]

- name: Report the keys that are left
  ansible.builtin.debug:
    msg: "{{ item.stderr }}"
  loop: "{{ detour_pruned.results | default([]) | selectattr('rc', 'defined') | selectattr('rc', 'eq', 1) | list }}"
  loop_control:
    label: "{{ item.item.name }}"

- ansible.builtin.include_tasks: uninstall.yml
  when: detour_state == 'absent'

- ansible.builtin.include_tasks: hook.yml
  when: detour_state == 'present'

- name: Record that the run is complete
  ansible.builtin.file:
    path: "{{ detour_pending_file }}"
    state: absent
  changed_when: false

- ansible.builtin.include_tasks: proxmox.yml
  when: detour_state == 'present'

- name: Check the host
  when: detour_state == 'present' and (not ansible_check_mode or detour_deployed.stdout | length > 0)
  block:
    - name: Run detourctl check
      ansible.builtin.command: detourctl --json check
      register: detour_check
      until: detour_check.rc > 1 or ansible_check_mode or (detour_check.stdout | from_json).problems == 0
      retries: "{{ (detour_timeout | int) // 10 + 1 }}"
      delay: 5
      check_mode: false
      changed_when: false
      failed_when: false

    - name: Report what it found
      vars:
        result: "{{ (detour_check.stdout or '{}') | from_json }}"
      ansible.builtin.debug:
        msg: >-
          {%- set lines = detour_check.stderr_lines | list -%}
          {%- for f in result.findings | default([]) -%}
          {%-   set advice = ' -> ' ~ f.advice if f.advice else '' -%}
          {%-   set _ = lines.append(f.level ~ ': ' ~ f.about ~ ': ' ~ f.text ~ advice) -%}
          {%- endfor -%}
          {{ lines }}
      failed_when: not ansible_check_mode and result.problems | default(1) > 0
