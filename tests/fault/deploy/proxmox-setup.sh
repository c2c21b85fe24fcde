#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: root kernel-hosts idle
# detour-proxmox on three nodes with the packages, systemd, dm-multipath, LVM and ssh.
#
# Goal: no guest sees an error, and remove leaves the nodes' files as they were.
# Timeline: each node has a verifying guest on a volume.  setup refuses the SAN's network.
# It is killed when h1 has moved, and continued after an outage of h3's paths.  The manual's
# commands for a running node; renew; extend; h2 loses its paths and gets them back; a second
# storage comes and goes; remove.

LAB_BACKEND=kernel KERNEL_UBLK=1 LAB_LUN_SIZE=64M PATIENCE_MS=300000 ARRAY_VOLUMES=3
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
# shellcheck source=tests/lib/proxmox/servers.sh
. "$LAB_LIB/proxmox/servers.sh"
LAB_HOSTS=("${CLUSTER[@]}") PAGES=("$LAB_TOP/docs/proxmox.md")

new_node() {
    server_booted "$1" || lab_failed "$1 does not boot"
    name_lun "$1" 1 vmstore
    name_lun "$1" 2 scratch
    name_lun "$1" 3 archive
    cp "$BUILD"/deb/*.deb "$(root_of "$1")/root"
    step "$1" "dpkg --install ./*detour*.deb"
    join_cluster "$1"
}

# settings - the files that setup may change, and the tables of the devices.
settings() {
    local h
    for h in "${CLUSTER[@]}"; do
        on "$h" "find /etc/{multipath*,lvm,udev,detour,pve/firewall,pve/priv} -type f \
            ! -path '/etc/lvm/archive/*' ! -path '/etc/lvm/backup/*' | sort | xargs md5sum
            find /etc/systemd -name '*detour*' | sort
            grep -c detour /etc/pve/storage.cfg || :
            dmsetup table vg-$h; dmsetup table | grep -c queue_if_no_path"
    done
}

{ net_up && san_up && kernels_up; } || lab_failed "a node does not boot"
installing=()
for h in "${CLUSTER[@]}"; do
    SAID=$SAID-$h new_node "$h" &
    installing+=($!)
done
for pid in "${installing[@]}"; do wait "$pid" || exit 1; done
step h1 "printf '[OPTIONS]\nenable: 1\n\n[RULES]\nIN DROP\n' >/etc/pve/firewall/cluster.fw
    printf '\nlvm: cold\n\tvgname cold\n\tcontent images\n\tshared 1\n' >>/etc/pve/storage.cfg
    vgcreate cold /dev/mapper/archive; lvcreate -n disk -L 8M cold"
guests_start
before=$(settings)
setup=$(blocks "Run the set-up" console | sed -n 's/^h1# detour-proxmox //p')

check_fails "setup refuses peers on the SAN's cables" 'h1, h2, h3: .*--accept peers-on-san' \
    on h1 "detour-proxmox $setup --yes --network 10.77.1.0/24"
diag "$(<"$SAID")"
check_fails "and a spare with data" 'the LUN holds .*use an empty LUN' \
    on h1 "mkswap -q /dev/mapper/scratch; udevadm settle; detour-proxmox $setup --yes"
step h1 "dd if=/dev/zero of=/dev/mapper/scratch bs=1M count=1 oflag=direct; udevadm settle"
is "neither has changed a node" "$(settings)" "$before"

step h1 "detour-proxmox $setup --yes >/run/setup 2>&1 &
    until grep -q 'h1: its volumes use detour' /run/setup; do
        kill -0 \$! || { cat /run/setup; exit 1; }; sleep 1
    done
    kill -KILL \$!; cat /run/setup"
diag "$(<"$SAID")"
check "a killed setup leaves h1 on detour" is_on_detour h1 vg-h1
check_fails "and h3 on multipath" '' is_on_detour h3 vg-h3
black_hole h3
check "which still queues, also without paths" on h3 "
    while dmsetup status vmstore | grep -qE ':[0-9]+ A '; do sleep 2; done
    sleep 10; dmsetup table vmstore | grep queue_if_no_path"
heal_paths h3
expect_route h3 local
check "and activates new volumes" on h3 "lvcreate -n new -L 4M vg; lvremove -y vg/new"
guests_run
succeeds h1 "$setup --yes"
is "each node has passed a drill with writes" "$(grep -c 'drill of vmstore passed; longest wait [0-9.]* s$' "$SAID")" 3

device_pid() { on h2 "systemctl show -P MainPID detour-device@vmstore"; }
pid=$(device_pid)
step h2 "$(example docs/troubleshooting.md 'h2# systemctl restart detour-plugin' | sed 's/^h2# //')"
check "the manual's cure for frozen guests also restarts detour-device" test "$(device_pid)" -gt "$pid"
expect_io h2
check "its command changes an existing iSCSI node record" on h2 "
    $(example docs/san.md 'iscsiadm.*-o update' | sed "s/IQN/$LAB_IQN/; s/-v 2/-v 7/")
    iscsiadm -m node -T $LAB_IQN | grep 'noop_out_interval = 7'"
check "a report has the storages and the version of Proxmox VE" on h2 "
    echo 'echo proxmox-ve: 9' >/usr/bin/pveversion; chmod +x /usr/bin/pveversion
    detourctl report /run/report; grep 'vgname vg' /run/report; grep 'proxmox-ve: 9' /run/report"

succeeds h3 renew
spare=$(on h2 "dmsetup info -c --noheadings -o uuid scratch")
succeeds h2 "extend san data=/dev/disk/by-id/dm-uuid-$spare"
step h2 "lvcreate -n added -L 8M vg /dev/detour/data"
for h in "${CLUSTER[@]}"; do
    check "$h reports no fault" eventually on "$h" "sleep 2; detourctl status"
done

black_hole h2
expect_route h2 "redirected *"
guests_run
check "h2 writes to the added LUN without paths" \
    on h2 "timeout 120 dd if=/bin/sh of=/dev/vg/added bs=4k count=4 oflag=direct"
check_fails "remove refuses a redirected node" 'node h2: .*is redirected' on h1 "detour-proxmox remove --yes"
heal_paths h2
expect_route h2 local
eventually on h2 "sleep 2; detourctl status" || lab_failed "h2 does not recover"

succeeds h3 "setup cold --yes"
check "the second storage is on detour" is_on_detour h1 cold-disk
succeeds h2 "remove cold --yes"
check_fails "and off it again" '' is_on_detour h1 cold-disk
check "while the first one stays healthy" eventually on h1 "sleep 2; detourctl status"
check "and on detour" is_on_detour h1 vg-h1

succeeds h1 "remove --yes"
is "the nodes' files and devices are as before" "$(settings)" "$before"
check "the added volume has its data" on h2 "cmp -n 16384 /bin/sh /dev/vg/added"
guests_run
for h in "${CLUSTER[@]}"; do expect_no_error "$h"; done
lab_end
