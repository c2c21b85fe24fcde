# SPDX-License-Identifier: BSD-3-Clause
# /var/lib/detour stays: it records which of this host's writes may be stale.
---
- name: Remove the libvirt hook
  ansible.builtin.file:
    path: /etc/libvirt/hooks/qemu.d/detour
    state: absent
  register: detour_hook

- ansible.builtin.import_tasks: libvirt.yml

- name: Stop detour-health
  ansible.builtin.systemd:
    name: detour-health
    state: stopped
    enabled: false
  when: detour_deployed.stdout | length > 0

# With one of these, a new installation would reserve the LUN at once.
- name: Find the records of reservations
  ansible.builtin.find:
    paths: /var/lib/detour
    patterns: "*@.reserved"
  register: detour_records

- name: Remove the configuration and the key
  ansible.builtin.file:
    path: "{{ item }}"
    state: absent
  loop: >-
    {{ ['/etc/detour/detour.conf', '/var/cache/detour', detour_absent_dir]
       + (['/etc/detour/key.pem', '/etc/detour/cert.pem', '/etc/detour/ca-crl.pem',
           '/etc/detour/ca-cert.pem'] if detour_pki_dir else [])
       + detour_records.files | map(attribute='path') | list }}

# The apt module would first install python3-apt.
- name: Remove the packages with apt
  ansible.builtin.shell: |
    # A node that stays in a Proxmox VE cluster needs the plugin while others use it.
    plugin=$(grep -qs ^detour: /etc/pve/storage.cfg || echo detour-proxmox)
    installed=$(dpkg-query --show --showformat '${db:Status-Status} ${Package}\n' $plugin \
        {{ detour_package_names | join(' ') }} 2>/dev/null | sed -n 's/^installed //p')
    [ -z "$installed" ] ||
        apt-get {{ '--simulate' if ansible_check_mode else '--yes' }} remove $installed
  environment: {DEBIAN_FRONTEND: noninteractive}
  register: detour_removed
  check_mode: false
  changed_when: detour_removed.stdout | length > 0
  when: detour_apt | bool

- name: Remove the packages with dnf
  ansible.builtin.dnf:
    name: "{{ detour_package_names }}"
    state: absent
  when: not detour_apt | bool
