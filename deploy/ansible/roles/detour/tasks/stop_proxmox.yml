# SPDX-License-Identifier: BSD-3-Clause
# A protected storage starts no guest without detour's devices, so it goes back
# before any node loses them.  A host that leaves alone changes no storage.
---
- name: Take the storages and guests of Proxmox VE back
  vars:
    luns: "{{ detour_all_luns | selectattr('state', 'eq', 'absent') | map(attribute='name') | list }}"
  ansible.builtin.shell: |
    [ -e /etc/pve/storage.cfg ] && command -v detour-proxmox >/dev/null || exit 0
    {% if detour_uninstall | bool %}
    detour-proxmox disable
    {% else %}
    # A storage that has given up a retired LUN must drop it from its list, and stay protected.
    {{ 'detour-proxmox enable >/dev/null || exit' if detour_retired else '' }}
    for lun in {{ luns | map('quote') | join(' ') }}; do
        awk -v lun=",$lun," '/^detour: detour-/ { name = substr($2, 8) }
            $1 == "detour-luns" && index("," $2 ",", lun) { print name }' /etc/pve/storage.cfg |
            xargs --no-run-if-empty detour-proxmox disable || exit
    done
    {% endif %}
  register: detour_disabled
  changed_when: detour_disabled.stdout | length > 0 and 'nothing to do' not in detour_disabled.stdout
  when: detour_uninstall | bool or luns | length > 0

- name: Report the snapshots that keep a hookscript
  ansible.builtin.debug:
    msg: "{{ detour_disabled.stderr_lines }}"
  when: detour_disabled.stderr | default('') | length > 0
