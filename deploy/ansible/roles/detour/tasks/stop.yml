# SPDX-License-Identifier: BSD-3-Clause
# Stops serving the LUNs that this host no longer has, unless they are in use.
---
- ansible.builtin.import_tasks: stop_proxmox.yml

- name: Stop a LUN
  ansible.builtin.include_tasks: stop_lun.yml
  loop: "{{ detour_unwanted }}"
  loop_control:
    loop_var: detour_lun
    label: "{{ detour_lun.name }}"
  when: ('[lun ' ~ detour_lun.name ~ ']') in detour_deployed.stdout_lines

- name: Find the block devices that are no longer wanted
  ansible.builtin.shell: |
    for lun in {{ detour_wanted | rejectattr('block_device') | map(attribute='name') | map('quote') | join(' ') }}; do
        [ -e "/dev/detour/$lun" ] || systemctl --quiet is-enabled "detour-device@$lun" || continue
        ! grep -qsF "\"detour/$lun\"" /etc/udev/rules.d/68-detour-lvm.rules ||
            { echo "LVM uses /dev/detour/$lun, so block_device must stay true" >&2; exit 1; }
        echo "$lun"
    done
  register: detour_surplus
  check_mode: false
  changed_when: false
  when: detour_wanted | rejectattr('block_device') | list | length > 0

- name: Stop such a block device
  ansible.builtin.include_tasks: stop_device.yml
  loop: "{{ detour_wanted | selectattr('name', 'in', detour_surplus.stdout_lines | default([])) | list }}"
  loop_control:
    loop_var: detour_lun
    label: "{{ detour_lun.name }}"

- name: Stop the proxy
  ansible.builtin.systemd:
    name: detour-proxy
    state: stopped
    enabled: false
  when: detour_state == 'absent' and detour_deployed.stdout | length > 0
