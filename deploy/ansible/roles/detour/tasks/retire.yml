# SPDX-License-Identifier: BSD-3-Clause
# Removes the multipath device that stop_lun.yml has recorded.  The inventory's may be another LUN by now.
---
- name: Read the recorded device of {{ detour_lun.name }}
  ansible.builtin.shell: |
    record={{ detour_absent_dir }}/{{ detour_lun.name | quote }}
    [ ! -e "$record" ] || cat "$record"
  register: detour_uuid
  check_mode: false
  changed_when: false

- name: Remove the recorded device
  when: detour_uuid.stdout | length > 0
  block:
    - name: Remove the multipath device and the disks of {{ detour_lun.name }}
      ansible.builtin.script: >-
        remove-device {{ detour_lun.name | quote }} /dev/disk/by-id/dm-uuid-{{ detour_uuid.stdout | quote }}
      register: detour_device_removed
      changed_when: detour_device_removed.stdout | trim | length > 0

    - name: Delete the record
      ansible.builtin.file:
        path: "{{ detour_absent_dir }}/{{ detour_lun.name }}"
        state: absent
      changed_when: false

# A removal before 0.7.0 has stored no record.  remove-device leaves that drop-in.
- name: Refuse a device that the role cannot identify as {{ detour_lun.name }}
  ansible.builtin.shell: |
    lun={{ detour_lun.name | quote }}
    device={{ detour_lun.settings.device | quote }}
    [ ! -e "/etc/multipath/conf.d/retired-$lun.conf" ] || exit 0
    grep -qs ^mpath- "/sys/class/block/$(basename "$(realpath --canonicalize-missing "$device")")/dm/uuid" || exit 0
    echo "The role has no record that $device is LUN $lun. If it is, remove it before the unmap:" \
        "see Remove a LUN in docs/operations.md. Then delete $lun from the inventory." >&2
    exit 1
  changed_when: false
