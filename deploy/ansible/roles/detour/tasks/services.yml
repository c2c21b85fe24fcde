# SPDX-License-Identifier: BSD-3-Clause
---
- name: Give the proxy and detour-health the new configuration
  ansible.builtin.command:
    argv:
      - systemctl
      - "{{ 'try-restart' if detour_needs_restart | bool else 'try-reload-or-restart' }}"
      - detour-proxy
      - detour-health
  changed_when: true
  when: detour_needs_reload | bool

- ansible.builtin.import_tasks: sockets.yml
  vars:
    detour_sockets: "{{ detour_wanted }}"

- name: Start the services
  ansible.builtin.systemd:
    name: "{{ item }}"
    state: started
    enabled: true
  loop: "{{ detour_units }}"

- name: Find the vhost-user disks
  ansible.builtin.command: systemctl list-units --plain --no-legend --state=active detour-vhost@*
  register: detour_disks
  check_mode: false
  changed_when: false

- name: Find the plugins that run an old version, or know a host that has left
  ansible.builtin.shell: |
    for plugin in {{ detour_plugins | map('quote') | join(' ') }}; do
        case $plugin in
        plugin@*) client=main lun=${plugin#*@} ;;
        *) client=${plugin#*@} lun= ;;
        esac
        pid=$(systemctl show --value --property MainPID "detour-$plugin")
        ! grep -qs 'nbdkit-detour-plugin.so.* (deleted)' "/proc/$pid/maps" || echo "$plugin"
        {{ 'echo "$plugin"' if detour_needs_restart | bool else ':' }}
        for host in {{ detour_leaving | map(attribute='name') | map('quote') | join(' ') }}; do
            ! detourctl --json --client "$client" status $lun |
                grep -qF "\"host\": \"$host\"" || echo "$plugin"
        done
    done | uniq
  register: detour_outdated
  check_mode: false
  changed_when: false

- name: Give the other plugins the new configuration
  ansible.builtin.command: systemctl try-reload-or-restart detour-{{ item }}
  changed_when: true
  loop: "{{ detour_plugins }}"
  when:
    - detour_needs_reload | bool
    - not (item in detour_outdated.stdout_lines and detour_restart_plugins | bool)
    - not detour_needs_restart | bool

- name: Restart the old ones
  when: detour_restart_plugins | bool and detour_outdated.stdout | length > 0
  block:
    - ansible.builtin.import_tasks: wait.yml

    - name: Refuse a restart that would fail a VM's I/O
      ansible.builtin.script:
        cmd: can-reconnect.py /run/detour/{{ item.split('@')[1] }}
        executable: "{{ ansible_facts.python.executable }}"
      loop: "{{ detour_outdated.stdout_lines }}"
      check_mode: false
      changed_when: false

    # A block device that is in use outlives its service.  The job mode spares
    # the file systems that require that service.
    - name: Restart a block device's service
      ansible.builtin.command: systemctl try-restart --job-mode=ignore-requirements detour-device@{{ item.split('@')[1] }}
      changed_when: true
      loop: "{{ detour_outdated.stdout_lines | select('match', 'plugin@') | list }}"

    - name: Restart a plugin
      ansible.builtin.systemd:
        name: detour-{{ item }}
        state: restarted
      loop: "{{ detour_outdated.stdout_lines }}"

- ansible.builtin.import_tasks: wait.yml

- name: Wait for the block devices
  ansible.builtin.wait_for:
    path: /dev/detour/{{ item }}
    timeout: "{{ detour_timeout }}"
  loop: "{{ detour_wanted | selectattr('block_device') | map(attribute='name') | list }}"
  when: not ansible_check_mode

- name: Check that a peer reaches the proxy
  vars:
    peers: "{{ detour_members | selectattr('state', 'eq', 'present') | map(attribute='host') | select('in', ansible_play_hosts_all) | reject('eq', inventory_hostname) | list }}"
    addresses: "{{ (detour_members | selectattr('host', 'eq', inventory_hostname) | first).addresses }}"
  ansible.builtin.shell: |
    for address in {{ addresses | map('quote') | join(' ') }}; do
        timeout 10 bash -c ': >"/dev/tcp/$0/10810"' "$address" && exit
    done
    echo "cannot reach the proxy of {{ inventory_hostname }}: open TCP ports 10810 and 10811 in its firewall" >&2
    exit 1
  delegate_to: "{{ peers | first | default(inventory_hostname) }}"
  changed_when: false
  when: (detour_config is changed or detour_interrupted | bool) and peers | length > 0
