#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: deploy; needs: root namespaces ansible-playbook
# The Ansible role's steps for Proxmox VE, on two hosts that are one stand-in node.
set -u

# shellcheck source=tests/lib/tap.sh
. "$(dirname "$0")/../lib/tap.sh"
# shellcheck source=tests/lib/proxmox/node.sh
. "$(dirname "$0")/../lib/proxmox/node.sh"

pve_enter "$@"
pve_install
pve_stand_ins
pve_reset
pve_program qm
mkdir -p /etc/pve/qemu-server
echo 'hookscript: local:snippets/vm-hook' >/etc/pve/qemu-server/100.conf

# step TASKS H1-STATE H2-STATE LUN-STATE - prints the changes, and the base
step() {
    cat >/run/play.yml <<END
- hosts: detour
  gather_facts: false
  serial: $([[ $1 == stop* ]] && echo 1 || echo 2)
  tasks: [import_role: {name: detour, tasks_from: $1}]
END
    echo "detour: {hosts: {h1: {detour_state: $2}, h2: {detour_state: $3}}, vars: {
        detour_addresses: 127.0.0.1, detour_packages: /run,
        detour_luns: {vmstore: {state: $4}, vm: {state: absent}}}}" >/run/hosts.yml
    HOME=/run LC_ALL=C.UTF-8 ANSIBLE_REMOTE_TMP=/run ANSIBLE_PIPELINING=1 \
        ANSIBLE_ROLES_PATH=$PVE_TOP/deploy/ansible/roles ansible-playbook --connection local \
        -e ansible_python_interpreter=/usr/bin/python3 -i /run/hosts.yml /run/play.yml \
        </dev/null 2>&1 | grep -E '^(changed|fatal|ERROR)'
    pve_setting san base
}

is "one node converts the storage" "$(step proxmox present present present)" \
    $'changed: [h1]\n'"detour-san:$PVE_BASE"
is "it stays when a host or another LUN leaves" "$(step stop_proxmox absent present present)" \
    "detour-san:$PVE_BASE"
is "it goes back with its LUN" "$(step stop_proxmox present present absent)" \
    $'changed: [h1]\n'"$PVE_BASE"
detour-proxmox enable >/dev/null
touch /dev/nbd8 && ln -s ../nbd8 /dev/detour/data
sed -i s/vmstore/data/ /run/pvs
is "but not with a retired LUN that it has given up" \
    "$(step stop_proxmox present present retired; pve_setting detour-san detour-luns)" "detour-san:$PVE_BASE"$'\ndata'
is "it goes back when detour is uninstalled" "$(step stop_proxmox absent absent present | tail -n 1)" \
    "$PVE_BASE"
check "which also removes the hookscripts" grep 'qm set 100 --delete hookscript' /run/calls

tap_end
