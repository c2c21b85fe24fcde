# SPDX-License-Identifier: BSD-3-Clause
---
- ansible.builtin.include_tasks: host.yml
  when: detour_state == 'present'
