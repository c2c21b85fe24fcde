# SPDX-License-Identifier: BSD-3-Clause
---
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
