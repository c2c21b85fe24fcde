# SPDX-License-Identifier: BSD-3-Clause
# All steps on all hosts at once.  The playbook detour.yml runs the same steps
# host by host, which is what an upgrade needs.
---
- ansible.builtin.import_tasks: validate.yml
- ansible.builtin.import_tasks: stop.yml
- ansible.builtin.import_tasks: install.yml
- ansible.builtin.import_tasks: finish.yml
