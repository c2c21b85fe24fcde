# SPDX-License-Identifier: BSD-3-Clause
# A cluster before detour: the hosts h1 to h3 with libvirt and sshd, and the
# administrator's machine, all containers.  For scripts that have read lab.sh.
# shellcheck shell=bash

# shellcheck source=tests/lib/machines.sh
. "$LAB_LIB/machines.sh"
# shellcheck source=tests/lib/adoption-steps.sh
. "$LAB_LIB/adoption-steps.sh"

LAB_HOSTS=(h1 h2 h3 admin)
LAB_LUN=vmstore
CLUSTER=(h1 h2 h3)

host_number() {
    [[ $1 == admin ]] && echo 9 || echo "${1#h}"
}

# The hosts have the addresses of the manual's examples.
address() {
    local last=254
    [[ $1 == san ]] || last=$(host_number "$1")
    case $2 in
    san?) echo "10.77.${2#san}.$last" ;;
    net?) echo "10.0.${2#net}.$last" ;;
    admin) echo "10.77.99.$last" ;;
    esac
}

# adoption_enter ARGUMENTS... - lab_enter, once the packages and Debian are there.
adoption_enter() {
    machines_with_libvirt
    adoption_enter_with_packages "$@"
}

machines_with_libvirt() {
    [[ ${LAB_DIR-} ]] || set_up machines_possible
    machines_with libvirt libvirt-daemon-system libvirt-clients qemu-system-x86 \
        qemu-block-extra openssh-server iproute2 python3 ansible-core ||
        bail_out "no Debian with libvirt: see $MACHINE_CACHE/log"
}

adoption_enter_with_packages() {
    if [[ ! ${LAB_DIR-} ]]; then
        set_up machine_packages
        set_up machines_possible "$BUILD"/deb/*.deb
    fi
    lab_enter "$@"
}

root_of() {
    echo "$LAB_DIR/machine-$1/root"
}

# introduce ROOT - that system knows the others by name, and has no packages of ours.
introduce() {
    local h
    for h in "${LAB_HOSTS[@]}"; do
        echo "$(address "$h" net1) $h"
    done >>"$1/etc/hosts"
    allow_ssh "$1"
    rm -r "$1/packages"
}

# adoption_up - root can log in everywhere; the packages are on admin only.
adoption_up() {
    local h root
    { net_up && san_up; } || lab_failed "the SAN does not come up"
    for h in "${LAB_HOSTS[@]}"; do
        mkdir -p "$LAB_RUN/$h"
        machine_boot "$h" || lab_failed "machine $h does not start: $(
            machine "$h" systemctl --failed --plain --no-legend)"
        root=$(root_of "$h")
        introduce "$root"
        # A container lacks what libvirt confines VMs with.
        printf '%s\n' 'security_driver = "none"' 'cgroup_controllers = []' \
            'namespaces = []' 'remember_owner = 0' >"$root/etc/libvirt/qemu.conf"
        echo 'host_uuid_source = "machine-id"' >"$root/etc/libvirt/libvirtd.conf"
        machine "$h" systemctl try-restart libvirtd
    done
    equip_admin "$(root_of admin)"
}

# lab_dump - the lab's logs, and what detour logged on each host.
lab_dump() {
    local h
    for h in "${CLUSTER[@]}"; do
        machine "$h" journalctl --unit 'detour-*' --output short-precise --no-hostname \
            >"$LAB_DIR/log/journal-$h" 2>&1
    done
    dump_logs
}

# on HOST LINE - root types it there.  The output is in $SAID too.
on() {
    SAID=$LAB_DIR/said
    machine "$1" sh -c "cd /root && $2" </dev/null 2>&1 | tee "$SAID"
    return "${PIPESTATUS[0]}"
}

# step HOST LINE - as "on", for what the rest of the script depends on.
step() {
    on "$@" >>"$LAB_DIR/log/typed" || lab_failed "$1: $2"
}

# validate_array [SED-SCRIPT], run_drills [SED-SCRIPT] - those sections of the page.
validate_array() {
    follow "Validate the array" "${1-}"
    check "h3 has the verdict" on h3 "grep -w fit /var/lib/detour/arrays"
}

run_drills() {
    local h
    for h in "${CLUSTER[@]}"; do
        eventually cluster_passes "$h"
        follow "Run a drill" "s/^h1/$h/; ${1-}"
        is "both peers have fenced $h" "$(grep -c 'fenced this host' "$SAID")" 2
        check "the drill has passed" grep 'drill passed' "$SAID"
    done
}

cluster_passes() {
    on "$1" "detourctl cluster" | grep -E '^status( +pass)+ *$'
}

# inventory - from standard input.  A container has neither dm-multipath nor the
# nbd driver, so LUNs are reached over iscsi:// and served on the socket.
inventory() {
    local keys
    keys="\1block_device: false\n\1$(grep -o 'socket_group: [a-z-]*' "${PAGES[0]}")"
    sed -E "s|^( *)device: /dev/mapper/vmstore|\1device: $(lun_device 1)\n$keys|" \
        >"$(root_of admin)/root/inventory.yml"
}

# playbook [OPTION...]
playbook() {
    on admin "ansible-playbook -i inventory.yml /usr/share/ansible/detour.yml $*"
}

# changes - how many tasks the last playbook changed.
changes() {
    grep -o ' changed=[0-9]*' "$SAID" | awk -F = '{ n += $2 } END { print n }'
}

# fingerprint - of all that the role may change on the hosts.
fingerprint() {
    local h
    for h in "${CLUSTER[@]}"; do
        machine "$h" sh -c 'find /etc/detour /etc/libvirt/hooks /etc/systemd/system \
            /var/cache/detour /usr/sbin/detour* ! -type d -printf "%p %T@\n"
            systemctl list-units --plain --no-legend "detour-*"' 2>/dev/null
    done | without_periodic_check | sort
}

# Its timer starts it at any moment, which also widens systemctl's columns.
without_periodic_check() {
    sed -E 's/ +/ /g; /^detour-check.service loaded (de)?activating/d
        /^detour-check.timer /s/ running / waiting /'
}

# ---- verifying VMs -------------------------------------------------------------

# guest_start NAME HOST NUMBER - on that MiB of LUN 1, with QEMU's own initiator.
guest_start() {
    local h
    for h in "${CLUSTER[@]}"; do
        guest_install "$(root_of "$h")"
    done
    guest_domain "$1" network "<source protocol='iscsi' name='$LAB_IQN/1'>
        <host name='$(address san san1)' port='3260'/>
        <slices><slice type='storage' offset='$(($3 << 20))' size='1048576'/></slices>
      </source>" >"$(root_of "$2")/root/$1.xml"
    GUEST_ON[$1]=$2
    on "$2" "virsh define $1.xml && virsh start $1"
}

guest_console() {
    cat "$LAB_DIR"/machine-h*/root/var/log/libvirt/qemu/"$1".console
}

# guest_protocols VM - of its disk, in the running and in the stored definition.
guest_protocols() {
    on "${GUEST_ON[$1]}" "virsh dumpxml $1 && virsh dumpxml --inactive $1" |
        sed -n "s/.*<source protocol='\([a-z]*\)'.*/\1/p" | xargs
}
