# SPDX-License-Identifier: BSD-3-Clause
# The servers h1 to h3 as nodes of Proxmox VE before detour, for scripts that have read
# lab.sh.  Reading this file enters the lab.  They run Debian: Proxmox VE's Perl modules
# are stand-ins, and /etc/pve is a shared directory.
# shellcheck shell=bash disable=SC2034 # the variables are for the reader

# shellcheck source=tests/lib/servers.sh
. "$LAB_LIB/servers.sh"
# shellcheck source=tests/lib/adoption.sh
. "$LAB_LIB/adoption.sh"
# shellcheck source=tests/lib/proxmox/node.sh
. "$LAB_LIB/proxmox/node.sh"
[[ ${LAB_DIR-} ]] || set_up machines_possible
machines_with node "${SERVER_PACKAGES[@]}" openssh-server ansible-core ||
    bail_out "no Debian for nodes: see $MACHINE_CACHE/log"
adoption_enter_with_packages "$@"
# shellcheck source=tests/array/san.sh
. "$LAB_TOP/tests/array/san.sh"

KERNEL_ISCSID=$(example docs/san.md 'node.session') || bail_out "no settings for open-iscsi"
KERNEL_POLLING='' LAB_FAST_IO_FAIL=5 LAB_REGION=2 SAID=$LAB_DIR/said

has_kernel() { [[ $1 == h? ]]; }
lab_dump() { dump_logs; }

on() {
    local run=machine
    ! has_kernel "$1" || run=in_host
    $run "$1" bash -ec "cd /root; $2" </dev/null 2>&1 | tee "$SAID"
    return "${PIPESTATUS[0]}"
}

server_software() {
    pve_modules "$1$PVE_MODULES"
    install -t "$1/usr/sbin" "$LAB_LIB/proxmox/pve-call"
    mkdir "$1/etc/pve" && mount --bind "$LAB_DIR/pve" "$1/etc/pve"
}

# multipath queues, as vendors advise.  LVM has Proxmox VE's filter.
server_prepare() {
    introduce "$2"
    server_unprivileged "$2"
    rm -r "$2"/var/lib/apt/lists/*_* # apt would take long to read them
    sed -i 's/no_path_retry fail/no_path_retry queue/' "$2/etc/multipath.conf"
    sed -i '/^devices {/a global_filter=["r|/dev/zd.*|","r|/dev/rbd.*|"]' "$2/etc/lvm/lvm.conf"
    # Each reload of systemd would run them, which takes seconds here.
    find "$2/lib/systemd/system-generators" -type f ! -name '*fstab*' -delete
    node_prepare "$@"
}

# node_prepare NODE ROOT - a script's own changes before the first boot.
node_prepare() { :; }

# name_lun HOST NUMBER ALIAS
name_lun() {
    local uuid
    uuid=$(server "$1" "cat /sys/block/\$(basename \$(realpath /dev/mapper/$(server_map "$1" "$2")))/dm/uuid")
    printf '%s\n' 'multipaths {' 'multipath {' "wwid ${uuid#mpath-}" "alias $3" '}' '}' |
        install -D -m 644 /dev/stdin "$(root_of "$1")/etc/multipath/conf.d/$3.conf"
    step "$1" "multipathd reconfigure"
    eventually in_host "$1" test -b "/dev/mapper/$3" || lab_failed "$1 has no $3"
}

remove_spare() {
    step "$1" "multipath -f $(server_map "$1" 2); echo 1 | tee /sys/bus/scsi/devices/*:2/delete"
}

# join_cluster NODE - the stand-ins learn their names, and reach each other over ssh.
join_cluster() {
    sed -i "s/'n1'/'$1'/" "$(root_of "$1")$PVE_MODULES/StandIn.pm"
    printf '%s\n' 'ControlMaster auto' 'ControlPath /run/ssh-%h' 'ControlPersist 1h' \
        >>"$(root_of "$1")/root/.ssh/config"
    step "$1" "printf '%s 1\n' ${CLUSTER[*]} >/run/members; ln -s /usr/bin/ssh /usr/sbin/on-node
        mkdir /etc/corosync; echo 'ring0_addr: $(address "$1" admin)' >/etc/corosync/corosync.conf"
}

# succeeds NODE ARGUMENTS - a command of detour-proxmox that the rest depends on.
succeeds() {
    step "$1" "detour-proxmox $2"
    pass "$1: detour-proxmox $2"
    diag "$(<"$SAID")"
}

is_on_detour() { on "$1" "dmsetup deps -o blkdevname $2" | grep -E 'ublkb|nbd'; }

guests_run() {
    local h
    for h in "${CLUSTER[@]}"; do expect_io "$h"; done
}

# guest_serve NODE - QEMU opens that node's volume.
guest_serve() {
    step "$1" "systemd-run -u guest -p Type=forking \
        qemu-nbd --fork -t -e 8 --cache=none -f raw -k /run/guest.nbd /dev/vg/$1"
}

# guests_start - the volume group vg on vmstore, and a verifying guest on each node.
guests_start() {
    local h
    step h1 "vgcreate vg /dev/mapper/vmstore"
    for h in "${CLUSTER[@]}"; do
        step "$h" "lvcreate -n $h -L 8M vg"
        guest_serve "$h"
        mkdir -p "$LAB_RUN/$h"
        "$AGENT" forward "$(socket "$h")" "$(kernel_agent "$h")" /run/guest.nbd &
        server_forward "$h"
        eventually test -S "$(socket "$h")"
        load_start "$h" --depth 2 --rate 10
    done
}

mkdir -p "$LAB_DIR"/pve/{priv,firewall}
printf 'lvm: san\n\tvgname vg\n\tcontent images\n\tshared 1\n' >"$LAB_DIR/pve/storage.cfg"
