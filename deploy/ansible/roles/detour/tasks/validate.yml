# SPDX-License-Identifier: BSD-3-Clause
# Finds bad input before any host changes.
---
- name: Check that YAML reads each value as it was typed
  ansible.builtin.command:
    argv: >-
      {{ [ansible_playbook_python, role_path ~ '/files/retyped.py', playbook_dir ~ '/detour.yml']
         + ansible_inventory_sources | list }}
  delegate_to: localhost
  become: false
  check_mode: false
  changed_when: false
  run_once: true

# The inventory may take addresses from these facts.
- name: Find the package manager and the addresses
  ansible.builtin.setup:
    gather_subset: ['!all', '!min', pkg_mgr, python, service_mgr, network]

- name: Find the addresses of the hosts that --limit leaves out
  ansible.builtin.setup:
    gather_subset: ['!all', '!min', network]
  delegate_to: "{{ item }}"
  delegate_facts: true
  run_once: true
  loop: "{{ groups[detour_group] | difference(ansible_play_hosts) }}"
  # Before ansible-core 2.19, hostvars leaves a template in place if its fact is missing.
  when: hostvars[item].detour_addresses[0] | default('{') is match('[{]')

- name: Check the names of the variables
  vars:
    documented: >-
      {{ (lookup('ansible.builtin.file', role_path ~ '/defaults/main.yml') | from_yaml | list)
         + ['detour_name', 'detour_addresses'] }}
    derived: "{{ lookup('ansible.builtin.file', role_path ~ '/vars/main.yml') | from_yaml | list }}"
    # hostvars also has the hosts that --limit leaves out, but not the play's variables.
    unknown: >-
      {{ (query('ansible.builtin.varnames', '') | difference(derived)
          + groups[detour_group] | map('extract', hostvars) | map('list') | flatten)
         | select('match', '(?i)detour[-_]') | difference(documented) | sort }}
  ansible.builtin.assert:
    quiet: true
    that: unknown | length == 0
    fail_msg: >-
      Unknown variables: {{ unknown | join(', ') }}. The role's variables are
      described in {{ role_path }}/defaults/main.yml.
  run_once: true
  # If the role has run before in this playbook, its results are variables too.
  when: detour_deployed is not defined

- name: Check the form of detour_luns
  ansible.builtin.assert:
    quiet: true
    that:
      - detour_luns is mapping
      - detour_luns | length > 0
      - detour_luns.values() | reject('mapping') | list | length == 0
    fail_msg: "detour_luns must give each LUN's keys, as in: vmstore: {device: /dev/mapper/vmstore}"

- name: Check the states, the directories and the packages
  ansible.builtin.assert:
    quiet: true
    that: item.good | bool
    fail_msg: "{{ item.otherwise }}"
  loop:
    - good: >-
        {{ (detour_members + detour_all_luns) | map(attribute='state')
           | reject('in', ['present', 'absent']) | list | length == 0 }}
      otherwise: detour_state and the state of a LUN must be present or absent. A LUN can also be retired.
    - good: >-
        {{ detour_luns.values() | map(attribute='block_device', default=true) | map('lower')
           | reject('in', ['true', 'false', 'yes', 'no']) | list | length == 0 }}
      otherwise: block_device must be true or false.
    - good: "{{ detour_members | map(attribute='addresses') | flatten | select('search', '[{]') | list | length == 0 }}"
      otherwise: detour_addresses names a variable or a fact that a host does not have.
    # Ansible would resolve a relative path in the playbook's directory.
    - good: "{{ not detour_packages or detour_packages is match('/') }}"
      otherwise: "detour_packages: {{ detour_packages }} is not an absolute path."
    - good: "{{ not detour_pki_dir or detour_pki_dir is match('/') }}"
      otherwise: "detour_pki_dir: {{ detour_pki_dir }} is not an absolute path."
    - good: "{{ detour_state == 'absent' or detour_wanted | length > 0 }}"
      otherwise: "{{ detour_self }} would have no LUN. To uninstall, set detour_state=absent."
    - good: "{{ detour_state == 'absent' or not detour_packages or detour_package_files | length > 0 }}"
      otherwise: "detour_packages: {{ detour_packages }} has no packages of detour."
    - good: >-
        {{ detour_package_files | map('basename') | map('regex_replace', '[-_][0-9].*', '')
           | unique | list | length == detour_package_files | length }}
      otherwise: "detour_packages: {{ detour_packages }} has several versions of a package. Keep one."
    - good: "{{ not detour_arrays_from or detour_arrays_from in groups[detour_group] }}"
      otherwise: "detour_arrays_from: {{ detour_arrays_from }} is not in the inventory."
  loop_control:
    label: "{{ item.good }}"

- name: Have detourctl read the configuration
  ansible.builtin.command:
    argv: [detourctl, --config, /dev/stdin, config]
    stdin: "{{ lookup('ansible.builtin.template', 'detour.conf.j2', template_vars={'detour_with_absent': true}) }}"
  environment: "{{ detour_local_environment }}"
  delegate_to: localhost
  become: false
  check_mode: false
  register: detour_parsed
  changed_when: false
  failed_when: false
  run_once: true

# detourctl names an unknown key only by its line, of a file that the user never sees.
- name: Report what detourctl refuses
  vars:
    lines: "{{ lookup('ansible.builtin.template', 'detour.conf.j2', template_vars={'detour_with_absent': true}).splitlines() }}"
  ansible.builtin.fail:
    msg: >-
      The inventory gives an invalid detour.conf:
      {% for error in (detour_parsed.stderr | default(detour_parsed.msg, true)).splitlines() -%}
      {% for number in error | regex_findall('^/dev/stdin:([0-9]+): no such key') -%}
      {{ lines[number | int - 1].split('=')[0] | trim }}: {% endfor -%}
      {{ error | regex_replace('/dev/stdin(:[0-9]+)?: ', '') }}. {% endfor %}
  run_once: true
  when: detour_parsed.rc != 0

- name: Read the host's present configuration
  ansible.builtin.shell: |
    [ ! -e /etc/detour/detour.conf ] || detourctl config
  register: detour_deployed
  check_mode: false
  changed_when: false

- name: Read what an interrupted run has left
  ansible.builtin.command: cat {{ detour_pending_file }}
  register: detour_pending
  check_mode: false
  changed_when: false
  failed_when: false

- name: Check that the inventory describes this cluster
  vars:
    hosts_now: "{{ detour_deployed.stdout | regex_findall('(?m)^.host (.+)]\\nnumber = ([0-9]+)') }}"
    luns_now: "{{ detour_deployed.stdout | regex_findall('(?m)^.lun (.+)]$') }}"
    cluster_now: "{{ detour_deployed.stdout | regex_findall('(?m)^.cluster]\\nname = ([^ ]+).*\\nnumber = ([0-9]+)') }}"
    differences: >-
      {%- set found = [] -%}
      {%- for name, number in cluster_now
            if name != detour_cluster | string or number | int != detour_cluster_number | int -%}
      {%-   set _ = found.append('the cluster ' ~ name ~ ' with the number ' ~ number) -%}
      {%- endfor -%}
      {%- for name, number in hosts_now
            if detour_members | selectattr('name', 'eq', name) | map(attribute='number')
               | map('int') | list != [number | int] -%}
      {%-   set _ = found.append('the host ' ~ name ~ ' with the number ' ~ number) -%}
      {%- endfor -%}
      {%- for name in luns_now if name not in detour_all_luns | map(attribute='name') | list -%}
      {%-   set _ = found.append('the LUN ' ~ name) -%}
      {%- endfor -%}
      {{ found }}
  ansible.builtin.assert:
    quiet: true
    that: differences | length == 0
    fail_msg: >-
      detour.conf has {{ differences | join(' and ') }}, but the inventory does not.
      Names and numbers must stay. To remove a host or LUN, mark it absent.

# A reload refuses these, and a restart would change the disk under running VMs.
- name: Check that no LUN changes its device, its write access or its fence
  vars:
    pattern: '(?ms)^.lun {{ item.0.name | regex_escape }}]$(?:(?!^\[).)*?^{{ item.1 }} = (.*?)(?: +#[^\n]*)?$'
    before: "{{ detour_deployed.stdout | regex_findall(pattern) }}"
    next: "{{ detour_parsed.stdout | regex_findall(pattern) }}"
  ansible.builtin.assert:
    quiet: true
    that: before | length == 0 or before == next or (item.1 == 'fence' and before != ['pr'])
    fail_msg: >-
      LUN {{ item.0.name }} has {{ item.1 }} = {{ before | join }} on this host, but the inventory says
      {{ next | join }}. Running services cannot take that change. Remove the LUN
      first, with its old keys and state: absent, and then add it with the new ones.
  loop: "{{ detour_all_luns | product(['device', 'readonly', 'fence']) | list }}"
  loop_control:
    label: "{{ item.0.name }}: {{ item.1 }}"

- name: Look for the devices
  ansible.builtin.stat:
    path: "{{ item.settings.device }}"
    follow: true
    get_checksum: false
    get_mime: false
    get_attributes: false
  register: detour_device
  loop: "{{ detour_wanted | selectattr('settings.device', 'match', '/') | list }}"
  loop_control:
    label: "{{ item.settings.device }}"

- name: Check that the devices exist
  vars:
    missing: "{{ detour_device.results | rejectattr('stat.exists') | map(attribute='item.settings.device') | list }}"
  ansible.builtin.assert:
    quiet: true
    that: missing | length == 0
    fail_msg: >-
      {{ missing | join(', ') }} does not exist on {{ inventory_hostname }}. Check the
      LUN's device in the inventory, and this host's paths with multipath -ll.

- name: Read the result of detourctl prove
  # The directory belongs to the user detour, so no link is followed.
  ansible.builtin.shell: |
    set -o pipefail
    if [ ! -e /var/lib/detour/arrays ]; then
      echo "not found: /var/lib/detour/arrays. Run detourctl prove on the host in detour_arrays_from." >&2
      exit 1
    fi
    dd if=/var/lib/detour/arrays iflag=nofollow,nonblock status=none | base64
  args:
    executable: /bin/bash
  check_mode: false
  changed_when: false
  delegate_to: "{{ detour_arrays_from or inventory_hostname }}"
  run_once: true
  register: detour_arrays
  when: detour_arrays_from is truthy

- ansible.builtin.import_tasks: validate_luns.yml

# Otherwise the hosts before this one would stop, and leave its VMs without peers.
- name: Check that no VM uses the socket of a LUN that is to stop
  ansible.builtin.include_tasks: unused.yml
  loop: "{{ detour_unwanted }}"
  loop_control:
    loop_var: detour_lun
    label: "{{ detour_lun.name }}"

- name: Look for the host's CA certificate
  ansible.builtin.stat:
    path: /etc/detour/ca-cert.pem
    get_mime: false
    get_attributes: false
  register: detour_host_ca

- name: Check that the host trusts this CA or none
  vars:
    ours: "{{ lookup('ansible.builtin.file', detour_pki_dir ~ '/ca-cert.pem', rstrip=false, errors='ignore') }}"
  ansible.builtin.assert:
    quiet: true
    that: (ours or '') | checksum == detour_host_ca.stat.checksum
    fail_msg: >-
      /etc/detour/ca-cert.pem is not from {{ detour_pki_dir }}. Set detour_pki_dir to the
      cluster's CA, or to "" to leave the certificates alone.
  when: detour_pki_dir is truthy and detour_host_ca.stat.exists and detour_state == 'present'
