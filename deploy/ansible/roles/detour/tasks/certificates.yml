# SPDX-License-Identifier: BSD-3-Clause
# The key is made on its host and never leaves it.  Running processes pick up new
# certificates and CRLs by themselves.
---
- name: Maintain the CA
  delegate_to: localhost
  become: false
  run_once: true
  environment: "{{ detour_local_environment }}"
  block:
    - name: Create the CA
      ansible.builtin.command:
        argv: [detour-pki, --dir, "{{ detour_pki_dir }}", init, "{{ detour_cluster }}"]
        creates: "{{ detour_pki_dir }}/ca-cert.pem"

    - name: Revoke the certificates of hosts that leave
      ansible.builtin.shell: |
        pki() { detour-pki --dir {{ detour_pki_dir | quote }} "$@"; }
        pki show | awk -v host={{ item.name | quote }} '$1 == host && $2 == "valid"' |
            grep . || exit 0
        {{ 'true' if ansible_check_mode else 'pki revoke ' ~ item.name | quote }}
      register: detour_revoked
      check_mode: false
      changed_when: detour_revoked.stdout | length > 0
      loop: "{{ detour_leaving }}"
      loop_control:
        label: "{{ item.name }}"

- name: Create the host's key
  ansible.builtin.command:
    argv: [detour-pki, request, /etc/detour/key.pem, "{{ detour_self }}"]
    creates: /etc/detour/key.pem
  register: detour_key

- name: Sign the host's key
  when: not ansible_check_mode
  block:
    - name: Make a signing request
      ansible.builtin.command:
        argv: [detour-pki, request, /etc/detour/key.pem, "{{ detour_self }}"]
      register: detour_request
      changed_when: false

    # A host without a certificate is new or was reinstalled.
    - name: Sign it, unless the certificate is current
      ansible.builtin.command:
        argv: >-
          {{ ['detour-pki', '--dir', detour_pki_dir, 'sign']
             + (['--renew'] if (detour_renew_certificates | bool or not detour_host_ca.stat.exists)
                  and (detour_pki_dir ~ '/hosts/' ~ detour_self ~ '-cert.pem') is exists else [])
             + ['-', detour_self]
             + (detour_members | selectattr('host', 'eq', inventory_hostname) | first).addresses }}
        stdin: "{{ detour_request.stdout }}"
      environment: "{{ detour_local_environment }}"
      delegate_to: localhost
      become: false
      throttle: 1
      register: detour_signed
      changed_when: "'unchanged' not in detour_signed.stdout"

- name: Copy the certificates and the CRL
  ansible.builtin.copy:
    src: "{{ detour_pki_dir }}/{{ item.from }}"
    dest: /etc/detour/{{ item.to }}
    owner: root
    mode: "0644"
  loop:
    - {from: "hosts/{{ detour_self }}-cert.pem", to: cert.pem}
    - {from: ca-crl.pem, to: ca-crl.pem}
    - {from: ca-cert.pem, to: ca-cert.pem}
  loop_control:
    label: "{{ item.to }}"
  when: not ansible_check_mode or (detour_pki_dir ~ '/' ~ item.from) is exists
