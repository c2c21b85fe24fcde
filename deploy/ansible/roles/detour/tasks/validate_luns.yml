# SPDX-License-Identifier: BSD-3-Clause
# Guards for the LUNs that come to a running cluster, or leave it for good.
---
# A cluster that has no result of detourctl prove yet is still being set up.
- name: Ask for the validation of the new LUNs' arrays
  vars:
    asked: "{{ detour_arrays_from or ansible_play_hosts | first }}"
  ansible.builtin.shell:
    cmd: |
      [ -e /var/lib/detour/arrays ] || exit 0
      draft=$(mktemp) && trap 'rm "$draft"' EXIT && cat >"$draft" || exit
      detourctl --config "$draft" --json check --dry-run || [ $? = 1 ]
    stdin: "{{ lookup('ansible.builtin.template', 'detour.conf.j2') }}"
  register: detour_proofs
  check_mode: false
  changed_when: false
  when: inventory_hostname == asked and detour_new_luns | length > 0

- name: Refuse a new LUN on an array that has not passed its validation
  vars:
    unproven: >-
      {{ (detour_proofs.stdout | from_json).luns | rejectattr('array', 'eq', 'fit') | map(attribute='lun')
         | select('in', detour_new_luns) | list }}
  ansible.builtin.assert:
    quiet: true
    that: unproven | length == 0
    fail_msg: >-
      The array of {{ unproven | join(', ') }} has not passed its validation. Run detourctl prove on an empty
      LUN of it on {{ inventory_hostname }}, and give the playbook -e detour_arrays_from={{ inventory_hostname }}.
  when: detour_proofs.stdout | default('') | length > 0

# pvmove redirects only the writes of its own host, so the role moves no volume.
- name: Refuse to retire a LUN that LVM still uses
  ansible.builtin.shell: |
    uuid=$(cat {{ detour_absent_dir }}/{{ item.name }} 2>/dev/null)
    for device in /dev/detour/{{ item.name }} /dev/detour/{{ item.name }}-part* ${uuid:+/dev/disk/by-id/dm-uuid-*"$uuid"}; do
        [ -e "$device" ] || continue
        group=$(pvs --noheadings --options vg_name "$device" 2>/dev/null | tr -d ' ')
        [ -z "$group" ] || { echo "$device is in volume group $group: see Replace an array in docs/operations.md" >&2; exit 1; }
        # multipath removes its own partitions.
        holders=$(for holder in /sys/class/block/"$(basename "$(realpath "$device")")"/holders/*; do
            grep -qs '^part[0-9]*-mpath-' "$holder/dm/uuid" || cat "$holder/dm/name" 2>/dev/null
        done | xargs)
        [ -z "$holders" ] || { echo "$device still has $holders on this host: deactivate them" >&2; exit 1; }
    done
  loop: "{{ detour_retired }}"
  loop_control:
    label: "{{ item.name }}"
  check_mode: false
  changed_when: false
