# SPDX-License-Identifier: BSD-3-Clause
# A made-up cluster for detour-proxmox setup.  Reading this file enters its namespaces.
# shellcheck shell=bash disable=SC2034 # the variables are for the reader
#
# Each node is a root of sysroot.sh in /run/cluster.  detour-pki and detourctl's init and
# config are real.  The other programs are tests/lib/proxmox/machine.

# shellcheck source=tests/lib/sysroot.sh
. "$(dirname "${BASH_SOURCE[0]}")/../sysroot.sh"
# shellcheck source=tests/lib/proxmox/node.sh
. "$TOP/tests/lib/proxmox/node.sh"
pve_enter "$@"
pve_install
pve_stand_ins

export BUILD CLUSTER=/run/cluster DETOUR_PROXMOX_WAIT_S=0
SETUP=(setup san --spare /dev/mapper/scratch)
COMMAND=("${SETUP[@]}")
ip route add local 10.0.0.0/16 dev lo
mkdir -p /var/lib/detour{,-proxmox} /run/detour /etc/corosync
echo 'ring0_addr: 10.0.0.1' >/etc/corosync/corosync.conf
install -t /usr/sbin "$TOP/deploy/detour-pki"
for program in on-node detourctl detour-{proxy,health} nbdkit ip systemctl multipathd \
    blkid pvs lvs dmsetup {lv,pv,vg}change pvmove pvremove vgextend vgreduce update-initramfs; do
    ln -sf "$TOP/tests/lib/proxmox/machine" "/usr/sbin/$program"
done
ln -sf "$TOP/tests/lib/proxmox/machine" /usr/libexec/detour/remove-device

# node_new NAME - with the group vg on vmstore, cold on mpathc, and the empty LUN scratch.
node_new() {
    ROOT=$CLUSTER/$1
    sysroot_new
    mapped dm-4 scratch mpath-3600b sdc
    mapped dm-5 mpathc mpath-3600c sdd
    mapped dm-6 vg-disk LVM-GroupDisk nothing
    head -c 4096 /dev/zero >"$ROOT/dev/dm-4"
    put /sys/class/iscsi_connection/connection1:0/persistent_address 10.0.9.254
    mv "$ROOT"/etc/{lvm,detour}
    mkdir -p "$ROOT"/{var/lib/detour{,-proxmox},{run,dev}/detour,moved,units}
    cp -a /dev/{null,zero,urandom,fd,stdin} "$ROOT/dev"
    echo "$1 1" >>/run/members
}

# cluster_new NODE...
cluster_new() {
    local node
    rm -rf $CLUSTER /run/members
    mkdir -p $CLUSTER/{reserved,keys,pve/{priv,firewall,qemu-server}}
    for node; do node_new "$node"; done
    printf '%b\n' 'lvm: cold\n\tshared 1\n\tvgname cold\n' 'dir: local\n\tpath /var/lib/vz\n' \
        'lvm: san\n\tshared 1\n\tvgname vg\n' >$CLUSTER/pve/storage.cfg
    printf '%s\n' '[OPTIONS]' 'enable: 1' '[RULES]' 'IN DROP' >$CLUSTER/pve/firewall/cluster.fw
}

# at NODE ARGUMENT... - detour-proxmox there.
at() { on-node "$1" exec detour-proxmox "$(printf '%q ' "${@:2}")"; }

# typing ANSWERS ARGUMENT... - like "at n1", on a terminal.  ANSWERS has the escapes of printf.
typing() {
    [[ -e /dev/ptmx ]] || { mkdir /dev/pts && mount -t devpts pts /dev/pts && ln -s pts/ptmx /dev; }
    printf '%b\n' "$1" | script --quiet --command "on-node n1 exec detour-proxmox ${*:2}" /dev/null | tr -d '\r'
}

# cluster_state - all but the result of prove.  Of keys and certificates, only the names.
cluster_state() {
    find $CLUSTER -name sys -prune -o \( -name '*.pem' -o -name '*.gz' -o -type l \) -print -o \
        -type f ! -name arrays -exec md5sum {} + | sort
}

calls() { grep -c -- "$1" /run/calls; }

# refuses NAME REGEX [ARGUMENT...] - on n1, with one message and without a change.  The default
# is COMMAND with --yes.  Afterwards the cluster is as it was saved under the name "start".
refuses() {
    local before said status
    before=$(cluster_state)
    (($# > 2)) || set -- "$@" "${COMMAND[@]}" --yes
    said=$(at n1 "${@:3}" 2>&1 >/dev/null)
    status=$?
    if [[ $status == "${STATUS-1}" && $said =~ ^detour-proxmox:\ .*$2 && $said != *' line '[0-9]* &&
        $(cluster_state) == "$before" ]]; then
        pass "refused: $1"
    else
        fail "refused: $1" "status $status: $said" "$(diff <(echo "$before") <(cluster_state))"
    fi
    cluster_restore start
}

# cluster_set_up - the storage san is on detour, which is saved as "start".
cluster_set_up() {
    at n1 "${SETUP[@]}" --yes >/dev/null || bail_out "the set-up fails"
    cluster_save start
    : >/run/calls
}

# cluster_save NAME, cluster_restore NAME
cluster_save() { rm -rf "/run/saved-$1" && cp -a $CLUSTER "/run/saved-$1"; }
cluster_restore() { rm -rf $CLUSTER && cp -a "/run/saved-$1" $CLUSTER; }
