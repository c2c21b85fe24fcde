# SPDX-License-Identifier: BSD-3-Clause
# Sets up one host.
---
- ansible.builtin.import_tasks: packages.yml

- name: Look for detourctl
  ansible.builtin.shell: command -v detourctl || true
  register: detour_program
  check_mode: false
  changed_when: false

- ansible.builtin.include_tasks: certificates.yml
  when: detour_pki_dir is truthy

# The first host asks for all, while every configuration still has those hosts.
- name: Wait until the hosts that leave have no writes in flight
  ansible.builtin.command:
    argv: "{{ ['detourctl', 'gone', '--wait', detour_timeout ~ 's'] + detour_dropped_hosts }}"
  changed_when: false
  when:
    - detour_dropped_hosts | length > 0
    - inventory_hostname == ansible_play_hosts_all | reject('in', detour_leaving | map(attribute='host') | list) | first

- name: Record the present configuration, in case this run is interrupted
  ansible.builtin.shell: |
    { [ ! -e /etc/detour/detour.conf ] || detourctl config; } >>{{ detour_pending_file }}
  changed_when: false

- name: Write detour.conf
  ansible.builtin.template:
    src: detour.conf.j2
    dest: /etc/detour/detour.conf
    owner: root
    mode: "0644"
    validate: detourctl --config %s init --dry-run
  register: detour_config

- name: Copy the result of detourctl prove
  # The directory belongs to the user detour, so no link is followed.
  ansible.builtin.shell: |
    set -e
    cd /var/lib/detour
    new=$(cat)
    [ "$new" != "$(dd if=arrays iflag=nofollow,nonblock status=none | base64)" ] || exit 0
    [ ! -d arrays ]
    rm -f arrays-new
    umask 022
    echo "$new" | base64 --decode | dd of=arrays-new conv=excl,fsync status=none
    mv --verbose --backup=simple --no-target-directory arrays-new arrays
  args:
    stdin: "{{ detour_arrays.stdout }}"
  register: detour_arrays_copied
  changed_when: detour_arrays_copied.stdout | length > 0
  when: detour_arrays_from is truthy and detour_arrays_from != inventory_hostname

# With --check, a new host has nothing that these tasks could ask.
- ansible.builtin.include_tasks: services.yml
  when: not ansible_check_mode or (detour_program.stdout | length > 0 and detour_deployed.stdout | length > 0)

- ansible.builtin.include_tasks: init.yml
  when: detour_program.stdout | length > 0

- name: Say what --check cannot show
  ansible.builtin.debug:
    msg: >-
      detourctl is not installed yet, so the changes to multipath and LVM are not
      shown. To see them, install the package detour-tools and run --check again.
  when: detour_program.stdout | length == 0
