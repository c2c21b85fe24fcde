# SPDX-License-Identifier: BSD-3-Clause
# The sockets of the LUNs in detour_sockets get their socket_group, or lose the role's earlier grant.
# A grant that the upgrade to 0.7.0 has stored stays until the role's replaces it, or the LUN is removed.
---
- name: Grant the sockets that VMs use, and no others
  ansible.builtin.shell: |
    set -e
    file=/etc/systemd/system/detour-plugin@{{ item.name | quote }}.service.d/socket-group.conf
    upgraded=${file%/*}/00-socket-group.conf
    group={{ item.settings.socket_group | default('') | quote }}
    if [ "$group" ]; then
        getent group "$group" >/dev/null || { echo "socket_group: there is no group $group" >&2; exit 1; }
        ! grep -qsxF "Group=$group" "$file" || exit 0
        mkdir -p "${file%/*}"
        printf '[Service]\nGroup=%s\n' "$group" | tee "$file"
        rm --force "$upgraded"
    else
        rm --force --verbose "$file" {{ '"$upgraded"' if item.removed is defined }}
        [ ! -d "${file%/*}" ] || rmdir --ignore-fail-on-non-empty "${file%/*}"
    fi
  register: detour_granted
  changed_when: detour_granted.stdout | length > 0
  loop: "{{ detour_sockets }}"
  loop_control:
    label: "{{ item.name }}"

# An earlier run may have ended before this task.
- name: Make systemd read the grants
  ansible.builtin.systemd:
    daemon_reload: true
