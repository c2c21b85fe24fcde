# SPDX-License-Identifier: BSD-3-Clause
---
- name: Refuse to stop {{ detour_lun.name }} under a VM on its socket
  # detour-device has one connection of its own.  03 is the state "connected".
  ansible.builtin.shell: |
    connections=$(awk -v path=/run/detour/{{ detour_lun.name }} \
        '$6 == "03" && ($8 == path ".nbd" || $8 == path ".fast")' /proc/net/unix | wc -l)
    case $(readlink /dev/detour/{{ detour_lun.name }}) in *nbd*) own=1 ;; *) own=0 ;; esac
    [ "$connections" -le "$own" ] ||
        { echo "VMs use the socket: move them with detour-move-vm --back" >&2; exit 1; }
  check_mode: false
  changed_when: false

# The role has not created these units, so it does not remove them.
- name: Refuse to stop {{ detour_lun.name }} under a vhost-user disk
  ansible.builtin.shell: |
    for unit in $(systemctl list-units --plain --no-legend --state=active 'detour-vhost@*' | cut -d ' ' -f 1); do
        disk=${unit#*@}
        [ -S "/run/detour/plugin-{{ detour_lun.name }}-${disk%.service}.sock" ] || continue
        echo "$unit uses this LUN: move its VM away, and run systemctl disable --now $unit" >&2
        exit 1
    done
  check_mode: false
  changed_when: false
