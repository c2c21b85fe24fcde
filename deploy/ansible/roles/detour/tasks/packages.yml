# SPDX-License-Identifier: BSD-3-Clause
---
- name: Install the packages from the repositories
  ansible.builtin.package:
    name: "{{ detour_package_names }}"
  when: not detour_packages

- name: Install the packages from files
  when: detour_packages is truthy
  vars:
    copies: "{{ detour_package_files | map('basename') | map('regex_replace', '^', '/var/cache/detour/') | list }}"
  block:
    - name: Copy the packages
      ansible.builtin.copy:
        src: "{{ item }}"
        dest: /var/cache/detour/
        mode: "0644"
      diff: false
      loop: "{{ detour_package_files }}"
      loop_control:
        label: "{{ item | basename }}"
      register: detour_copied

    # The apt module takes one file at a time, but these depend on each other.
    - name: Install them with apt
      ansible.builtin.command:
        argv: >-
          {{ ['apt-get', '--simulate' if ansible_check_mode else '--yes', '--no-remove',
              '--no-install-recommends', '-o', 'DPkg::Lock::Timeout=300', 'install'] + copies }}
      environment: {DEBIAN_FRONTEND: noninteractive, LC_ALL: C}
      register: detour_apt_get
      check_mode: false
      changed_when: detour_apt_get.stdout is not search('(?m)^0 upgraded, 0 newly installed, 0 to remove')
      when: detour_apt | bool and not (ansible_check_mode and detour_copied is changed)

    - name: Install them with dnf
      ansible.builtin.dnf:
        name: "{{ copies }}"
        disable_gpg_check: true
      when: not detour_apt | bool and not (ansible_check_mode and detour_copied is changed)
