#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: deploy; needs: ansible-playbook qemu-storage-daemon
# Guards of the Ansible role: the names of variables, a reservation, and the reconnect delay.
# tests/fault/deploy/adoption-role.sh runs the whole role.
#
# Needs $BUILD with the plugin.
set -u

cd "$(dirname "$0")/../.." || exit 1
. tests/lib/tap.sh
dir=$(mktemp -d "${TMPDIR:-/tmp}/role.XXXXXX") || exit 1
trap 'jobs -p | xargs -r kill; rm -rf "$dir"' EXIT

# validate H2'S-VARIABLES [OPTION...] - on this machine.  Without a LUN it never
# gets past the validation.
validate() {
    echo "detour: {hosts: {h1: {detour_number: 1}, h2: {$1}},
        vars: {detour_addresses: 127.0.0.1, detour_name: x}}" >"$dir/inventory.yml"
    HOME=$dir LC_ALL=C.UTF-8 ANSIBLE_REMOTE_TMP=$dir ansible-playbook --check --connection local \
        -e ansible_become=false -e "ansible_python_interpreter=$(command -v python3)" \
        -i "$dir/inventory.yml" deploy/ansible/detour.yml "${@:2}"
}

check_fails "misspelled variables are named" \
    'variables: detour_adresses, detour_reserv, detour_retries, Detour_state\.' \
    validate 'detour_adresses: 127.0.0.2, Detour_state: absent, detour_retries: 1' \
    -e detour_reserv=never --limit h1
check_fails "documented ones pass" 'detour_luns must give' \
    validate 'detour_state: present' -e detour_reserve=never --limit h1

# ---- a reservation that the plugin has not noticed -----------------------------

# This detourctl fails everything else, so that no run gets as far as a change.
mkdir "$dir/bin"
cat >"$dir/bin/detourctl" <<'END'
#!/bin/sh
case $* in
'--json status vmstore')
    echo '{"processes": [{"answer": {"lun_status": {"reservation": {"state": "pending"}}}}]}' ;;
'--json init --dry-run --undo vmstore') echo '{"next": []}' ;;
'unreserve --dry-run vmstore') echo 'vmstore: reserved' && exit 1 ;;
*) exit 2 ;;
esac
END
chmod +x "$dir/bin/detourctl"
cat >"$dir/stop.yml" <<END
- hosts: localhost
  gather_facts: false
  vars: {detour_uninstall: true, detour_lun: {name: vmstore, settings: {fence: pr}}}
  tasks: [import_tasks: $PWD/deploy/ansible/roles/detour/tasks/stop_lun.yml]
END
PATH=$dir/bin:$PATH HOME=$dir LC_ALL=C.UTF-8 ANSIBLE_REMOTE_TMP=$dir \
    check_fails "the array is asked before a LUN is stopped" 'vmstore: reserved' \
    ansible-playbook --check --connection local "$dir/stop.yml"

# ---- a new array, and a retired LUN ---------------------------------------------

# guards LUNS - on a host that has the LUN old, and had the LUN former.  The files that they read are in a namespace.
guards() {
    cat >"$dir/guards.yml" <<END
- hosts: detour
  gather_facts: false
  vars: {detour_luns: $1, detour_deployed: {stdout: "[lun old]"}}
  tasks: [import_role: {name: detour, tasks_from: validate_luns}]
END
    echo 'detour: {hosts: {h1: {detour_number: 1, detour_addresses: 127.0.0.1}}}' >"$dir/inventory.yml"
    PATH=$dir/bin:$PATH HOME=$dir LC_ALL=C.UTF-8 ANSIBLE_REMOTE_TMP=$dir ANSIBLE_ROLES_PATH=deploy/ansible/roles \
        unshare --mount --map-root-user sh -ec "mkdir -p $dir/dev/detour $dir/dev/disk/by-id
        touch $dir/dev/detour/old $dir/dev/disk/by-id/dm-uuid-part1-mpath-36a
        for name in null urandom; do touch $dir/dev/\$name; mount --bind /dev/\$name $dir/dev/\$name; done
        mkdir -p $dir/dev/shm; mount --rbind $dir/dev /dev
        mount -t tmpfs lib /var/lib; mkdir /var/lib/detour; touch /var/lib/detour/arrays
        mkdir /var/lib/detour-ansible; echo mpath-36a >/var/lib/detour-ansible/former
        ansible-playbook --connection local -i $dir/inventory.yml $dir/guards.yml"
}

if unshare --mount --map-root-user true 2>/dev/null; then
    printf '%s\n' '#!/bin/sh' "echo '{\"luns\": [{\"lun\": \"old\", \"array\": \"changed\"},
        {\"lun\": \"new\", \"array\": \"untested\"}, {\"lun\": \"more\", \"array\": \"fit\"}]}'" >"$dir/bin/detourctl"
    printf '%s\n' '#!/bin/sh' "cat $dir/group" >"$dir/bin/pvs"
    chmod +x "$dir/bin/pvs"
    check_fails "a LUN of an array that was not validated is refused" 'array of new has not passed' \
        guards '{old: {device: /dev/a}, new: {device: /dev/b}}'
    echo '  vg' >"$dir/group"
    retiring='{old: {device: /dev/a, state: retired}, more: {device: /dev/c}}'
    check_fails "a LUN in a volume group is not retired" 'old is in volume group vg' guards "$retiring"
    check_fails "nor is one that was absent first" 'part1-mpath-36a is in volume group vg' \
        guards '{old: {device: /dev/a}, former: {device: /dev/b, state: retired}}'
    : >"$dir/group"
    check "an empty one is, beside a new LUN of a known array" guards "$retiring"
fi

# ---- the reconnect delay -------------------------------------------------------

can_reconnect() {
    python3 deploy/ansible/roles/detour/files/can-reconnect.py "$dir/lun" "$dir"
}

# qmp JSON - a command to the QEMU below.
qmp() {
    local line
    echo "$1" >&"${QEMU[1]}"
    while read -r -t 20 -u "${QEMU[0]}" line; do
        [[ $line != *'"return"'* ]] || return 0
    done
    return 1
}

nbdkit --exit-with-parent --unix "$dir/lun.fast" --pidfile "$dir/pid" null 1M &
for _ in {1..200}; do
    [[ -s $dir/pid ]] || sleep 0.1
done
coproc QEMU {
    exec qemu-storage-daemon --chardev stdio,id=qmp --monitor qmp --blockdev \
        "driver=nbd,node-name=first,server.type=unix,server.path=$dir/lun.fast,reconnect-delay=60"
}
qmp '{"execute": "qmp_capabilities"}' || fail "QEMU starts"
check "a disk with a delay on the command line" can_reconnect

qmp '{"execute": "blockdev-add", "arguments": {"driver": "nbd", "node-name": "second",
    "server": {"type": "unix", "path": "'"$dir"'/lun.fast"}}}' || fail "a disk is hot-plugged"
check_fails "a hot-plugged disk without a delay" "PID $QEMU_PID " can_reconnect

# libvirt_state ELEMENT - the part of libvirt's record of that disk that matters.
libvirt_state() {
    echo "<domstatus state='running' pid='$QEMU_PID'><domain><devices><disk>
        <source protocol='nbd'><host transport='unix' socket='$dir/lun.fast'/>$1</source>
        </disk></devices></domain></domstatus>" >"$dir/vm.xml"
}
libvirt_state ""
check_fails "also if libvirt has plugged it" "PID $QEMU_PID " can_reconnect
libvirt_state "<reconnect delay='60'/>"
check "unless libvirt gave it a delay" can_reconnect

# The real plugin, because its vhost-user socket is bound under another name.
sed "s|/tmp/detour-try|$dir|" deploy/examples/try.conf >"$dir/detour.conf"
truncate -s 8M "$dir/disk"
nbdkit --exit-with-parent --unix "$dir/lun.nbd" "$BUILD/nbdkit-detour-plugin.so" \
    "config=$dir/detour.conf" lun=disk "vhost=$dir/lun.vhost" 2>"$dir/log" &
for _ in {1..200}; do
    [[ -S $dir/lun.vhost ]] || sleep 0.1
done
check "a vhost-user disk without a VM" can_reconnect

qmp '{"execute": "chardev-add", "arguments": {"id": "disk", "backend": {"type": "socket",
    "data": {"server": false, "addr": {"type": "unix", "data": {"path": "'"$dir"'/lun.vhost"}}}}}}' ||
    fail "QEMU connects to it"
for _ in {1..200}; do
    grep -q 'has connected' "$dir/log" || sleep 0.1
done
check_fails "and with one that would not reconnect" "PID $QEMU_PID " can_reconnect

tap_end
