# SPDX-License-Identifier: BSD-3-Clause
# A node of Proxmox VE with the package detour-proxmox, in the caller's mount
# namespace.  LVM and open-iscsi are stand-ins that log to /run/calls.
# shellcheck shell=bash

PVE_TOP=$(realpath "$(dirname "${BASH_SOURCE[0]}")/../../..")
PVE_MODULES=/usr/share/perl5/PVE
PVE_BASE=nas:0.0.1.scsi-3600a098038303634722b4d59646c4436

# pve_enter ARGUMENTS... - returns in namespaces of its own, whose processes end
# with the script.
pve_enter() {
    local own=(unshare --mount --net --uts --ipc --pid --fork --kill-child --mount-proc)
    if [[ ! ${PVE_INSIDE-} ]]; then
        "${own[@]}" true 2>/dev/null || skip_all "not root"
        PVE_INSIDE=1 exec "${own[@]}" bash "$0" "$@"
    fi
    trap 'exit 143' INT TERM # the first process of a PID namespace ignores them
    hostname n1
    ip link set lo up
    mount -t tmpfs run /run || exit 1
}

# pve_program NAME SCRIPT - a stand-in that logs its arguments first.
pve_program() {
    local path=$1
    [[ $path == /* ]] || path=/usr/sbin/$path
    rm -f "$path"
    printf '#!/bin/bash\necho %s "$@" >>/run/calls\n%s\n' "${1##*/}" "${2-}" >"$path"
    chmod 755 "$path"
}

# pve_install - changes to /usr, /etc, /var and /dev stay in /run, which must be
# the caller's own.
pve_install() {
    local dir program
    for dir in usr etc var; do
        mkdir -p /run/pve/$dir/{new,work}
        mount -t overlay pve -o "lowerdir=/$dir,upperdir=/run/pve/$dir/new" \
            -o workdir=/run/pve/$dir/work /$dir || skip_all "no overlay file system"
    done
    mkdir -p /run/pve/dev/{shm,detour} /run/lock
    cp -a /dev/{null,zero,urandom,random,fd,stdin,stdout,stderr} /run/pve/dev
    [[ ! -e /dev/fuse ]] || cp -a /dev/fuse /run/pve/dev
    mount --bind /run/pve/dev /dev || exit 1
    mkdir -p /etc/{pve/priv,detour} /var/lib/vz/snippets
    install -D -m 644 -t "$PVE_MODULES/Storage/Custom" "$PVE_TOP/deploy/proxmox/DetourPlugin.pm"
    install -D -m 644 -t /usr/share/perl5/Detour "$PVE_TOP"/deploy/proxmox/Detour/*.pm
    install -t /usr/sbin "$PVE_TOP"/{deploy/proxmox/detour-proxmox,tests/lib/proxmox/pve-call}
    install -D -t /usr/libexec/detour "$PVE_TOP"/deploy/{proxmox/node-is-off,ansible/roles/detour/files/remove-device}
    PATH=/usr/sbin:$PATH

    for program in lvchange lvcreate lvremove lvrename vgscan /usr/bin/udevadm; do
        pve_program $program
    done
    pve_program vgs 'echo vg:1073741824:536870912:1'
    pve_program lvs 'echo vg:vm-100-disk-0:4194304:-wi-------:::::x:pve-vm-100::0'
    # shellcheck disable=SC2016 # for the stand-ins
    {
        pve_program pvs 'cat "/run/pvs${NODE-}" 2>/dev/null || cat /run/pvs'
        pve_program /usr/bin/iscsiadm \
            '[[ $* != *--login* || ! -e /run/target ]] || ln -sf ../nbd7 /dev/detour/vmstore'
    }
}

# pve_stand_ins - for a machine without Proxmox VE.
pve_stand_ins() {
    pve_modules "$PVE_MODULES"
    ln -sf pve-call /usr/sbin/pvesm
}

# pve_modules DIRECTORY
pve_modules() {
    local module
    install -D -m 644 -t "$1" "$PVE_TOP/tests/lib/proxmox/StandIn.pm"
    for module in Cluster INotify QemuConfig RPCEnvironment SSHInfo Storage Tools; do
        echo 'require PVE::StandIn;' >"$1/$module.pm"
    done
}

# pve_reset - the storage san is on the LUN vmstore, and not converted.
pve_reset() {
    printf '%b\n' "dir: local\n\tpath /var/lib/vz\n\tcontent snippets\n" \
        "iscsi: nas\n\tportal 127.0.0.1\n\ttarget iqn.2026-01.org.example:nas\n\tcontent none\n" \
        "lvm: san\n\tvgname vg\n\tbase $PVE_BASE\n\tcontent images\n\tshared 1\n" \
        >/etc/pve/storage.cfg
    printf '  %s\n' '/dev/sda3 pve' '/dev/detour/vmstore vg' /dev/sdc >/run/pvs
    touch /dev/nbd7
    ln -sf ../nbd7 /dev/detour/vmstore
    : >/run/calls
}

# pve_setting STORAGE KEY
pve_setting() {
    awk -v name="$1" -v key="$2" '/^[a-z]/ { inside = $2 == name }
        inside && $1 == key { print $2 }' /etc/pve/storage.cfg
}
