# SPDX-License-Identifier: BSD-3-Clause
# What the tasks derive from the inventory.
---
detour_self: "{{ detour_name | default(inventory_hostname) }}"

detour_members: >-
  {%- set members = [] -%}
  {%- for host in groups[detour_group] -%}
  {%-   set v = hostvars[host] -%}
  {%-   set addresses = v.detour_addresses if v.detour_addresses is defined
            else v.ansible_facts.default_ipv4.address | default('') -%}
  {%-   set _ = members.append({
            'host': host,
            'name': v.detour_name | default(host),
            'number': v.detour_number | default(''),
            'state': v.detour_state | default('present'),
            'addresses': addresses.replace(',', ' ').split()
                if addresses is string else addresses}) -%}
  {%- endfor -%}
  {{ members }}

detour_all_luns: >-
  {%- set luns = [] -%}
  {%- for name, keys in detour_luns.items() -%}
  {%-   set hosts = keys.hosts | default(detour_members | map(attribute='name') | list) -%}
  {%-   set _ = luns.append({
            'name': name | string,
            'state': {'retired': 'absent'}.get(keys.state | default(''), keys.state | default('present')),
            'retired': keys.state | default('') == 'retired',
            'block_device': keys.block_device | default(true) | bool,
            'hosts': hosts.replace(',', ' ').split() if hosts is string else hosts,
            'settings': {'fence': 'pr', 'reserve': detour_reserve, 'driver': 'auto'}
                | combine(keys)}) -%}
  {%- endfor -%}
  {{ luns }}

detour_leaving: "{{ detour_members | selectattr('state', 'eq', 'absent') | list }}"
detour_uninstall: "{{ detour_members | rejectattr('state', 'eq', 'absent') | list | length == 0 }}"

# Exists from before detour.conf is written until the run is complete.  It holds
# the configurations that the running services may still have.
detour_pending_file: /run/detour-ansible.pending
detour_interrupted: "{{ detour_pending.rc == 0 }}"
detour_loaded: "{{ detour_pending.stdout }}\n{{ detour_deployed.stdout }}"
detour_needs_reload: >-
  {{ (detour_config is changed or detour_interrupted | bool) and detour_deployed.stdout | length > 0 }}

# The hosts that leave this host's detour.conf in this run.
detour_dropped_hosts: >-
  {{ detour_leaving | map(attribute='name')
     | select('in', detour_deployed.stdout | regex_findall('(?m)^.host (.+)]$')) | list }}

# A reload refuses to drop a host, or a LUN with fence = drain.
detour_needs_restart: >-
  {{ detour_leaving | map(attribute='name')
     | select('in', detour_loaded | regex_findall('(?m)^.host (.+)]$')) | list | length > 0
     or detour_all_luns | selectattr('state', 'eq', 'absent')
        | selectattr('settings.fence', 'eq', 'drain') | map(attribute='name')
        | select('in', detour_loaded | regex_findall('(?m)^.lun (.+)]$'))
        | list | length > 0 }}

# The LUNs that this host is to serve, and all others.
detour_wanted: >-
  {{ detour_all_luns | selectattr('state', 'eq', 'present')
     | selectattr('hosts', 'contains', detour_self) | list
     if detour_state == 'present' else [] }}
detour_unwanted: >-
  {{ detour_all_luns
     | rejectattr('name', 'in', detour_wanted | map(attribute='name') | list) | list }}

# The kernel devices with fence = pr that this run adds to a host that has detour.
detour_new_luns: >-
  {{ detour_wanted | selectattr('settings.fence', 'eq', 'pr') | selectattr('settings.device', 'match', '/')
     | map(attribute='name') | reject('in', detour_deployed.stdout | regex_findall('(?m)^.lun (.+)]$')) | list
     if detour_deployed.stdout else [] }}
# For each LUN that is absent but not yet retired, a file with the UUID of its multipath device.
detour_absent_dir: /var/lib/detour-ansible
detour_retired: "{{ detour_all_luns | selectattr('retired') | selectattr('hosts', 'contains', detour_self) | list }}"

detour_units: >-
  {{ ['detour-proxy', 'detour-health']
     + detour_wanted | map(attribute='name') | map('regex_replace', '^', 'detour-plugin@') | list
     + detour_wanted | selectattr('block_device') | map(attribute='name')
       | map('regex_replace', '^', 'detour-device@') | list }}

# This host's running plugins: plugin@LUN, and the administrator's vhost@DISK.
detour_plugins: >-
  {{ detour_wanted | map(attribute='name') | map('regex_replace', '^', 'plugin@') | list
     + detour_disks.stdout | default('') | regex_findall('(?m)^detour-(vhost@.+?)[.]service ') }}

detour_package_names:
  - detour-tools
  - detour-proxy
  - detour-health
  - "{{ 'nbdkit-plugin-detour' if detour_apt | bool else 'nbdkit-detour-plugin' }}"
detour_apt: "{{ ansible_facts.pkg_mgr == 'apt' }}"
detour_package_files: >-
  {{ query('ansible.builtin.fileglob',
           detour_packages ~ '/*detour*.' ~ ('deb' if detour_apt | bool else 'rpm'))
     | reject('search', 'dbgsym|debuginfo|debugsource|[.]src[.]rpm$') | sort
     if detour_packages else [] }}

# The control node's user may lack the sbin directories.
detour_local_environment:
  PATH: "{{ lookup('ansible.builtin.env', 'PATH') }}:/usr/local/sbin:/usr/sbin"

detour_retries: "{{ (detour_timeout | int) // 2 + 1 }}"
