# SPDX-License-Identifier: BSD-3-Clause
# A cluster before detour, on the whole SAN: Debian hosts with open-iscsi,
# dm-multipath and one shared volume group.  Read it after debian.sh.
# shellcheck shell=bash disable=SC2034 # what tests/lib reads
#
# The scenario sets LAB_HOSTS and VOLUMES, and defines "expect_writers WHEN".  Each
# host has the volume vg/HOST in its fstab.  The hosts run Debian, not Proxmox VE, and
# boot with the lab's initramfs, which has no LVM.

LAB_LUN=vmstore
MULTIPATH=/dev/mapper/$LAB_LUN
DEVICE=/dev/detour/$LAB_LUN
MACHINE_LIMIT=300000
LAB_LOOK_MS=500 # each look starts programs in a guest

# each NAME COMMAND - on all hosts at once; the name of each replaces @@.
each() {
    local h
    local -A job
    for h in "${LAB_HOSTS[@]}"; do
        machine_sh "$h" "${2//@@/$h}" >"$LAB_DIR/said-$h" &
        job[$h]=$!
    done
    for h in "${LAB_HOSTS[@]}"; do
        wait "${job[$h]}" || lab_failed "$h: $1: $(<"$LAB_DIR/said-$h")"
        pass "$h: $1"
    done
}

# cluster_files HOST - the SAN's settings, with the timers of docs/san.md.
# multipath queues without paths, as its entry for LIO says.
cluster_files() {
    local root=$LAB_DIR/machine-$1/root h
    local etc=$root/etc from=$LAB_TOP/tests/lab/machine
    install -D -t "$root/lab" "$BUILD/tests/tools/ask" && mkdir -p "$etc/iscsi" || return 1
    echo "InitiatorName=${LAB_IQN%:*}:$1" >"$etc/iscsi/initiatorname.iscsi"
    cp "$from/iscsid-recommended.conf" "$etc/iscsi/iscsid.conf"
    sed "/no_path_retry/d; /fast_io_fail_tmo/d; /^blacklist/a wwid ${SAN_DEVICE##*/}1" \
        "$from/multipath-recommended.conf" >"$etc/multipath.conf"
    printf 'multipaths {\n multipath {\n  wwid %s\n  alias %s\n }\n}\n' \
        "${SAN_DEVICE##*/}0" "$LAB_LUN" >>"$etc/multipath.conf"
    echo '127.0.0.1 localhost' >"$etc/hosts"
    for h in "${LAB_HOSTS[@]}"; do
        printf "%s $h\n" "$(address "$h" net1)" "$(address "$h" net2)"
    done >>"$etc/hosts"
    echo 'multi on' >"$etc/host.conf"
    systemctl --quiet --root="$root" mask e2scrub_reap.service getty.target # to boot faster
}

# cluster_boot HOST...
cluster_boot() {
    local h
    for h; do
        debian_on "$h" || lab_failed "$h has no initramfs"
    done
    for h; do
        machine_wait "$h" 600000 || lab_failed "$h does not boot"
    done
}

# cluster_up FUNCTION - "FUNCTION HOST ROOT" adds the scenario's files to a host.
cluster_up() {
    local h
    dd if=/dev/zero of="$LAB_DIR/lun0" bs=1M count=16 conv=notrunc status=none
    for h in "${LAB_HOSTS[@]}"; do
        rm -rf "$LAB_DIR/machine-$h"
        { cluster_files "$h" && "$1" "$h" "$LAB_DIR/machine-$h/root" && debian_disks "$h"; } ||
            lab_failed "$h has no disks"
    done
    cluster_boot "${LAB_HOSTS[@]}"
    each "it logs in to the array" "systemd-sysusers && for p in $SAN_PORTALS; do
        iscsiadm -m node -T $LAB_IQN -p \$p --op new; done &&
        iscsiadm -m node --login && iscsiadm -m node --op update -n node.startup -v automatic &&
        until [ -e $MULTIPATH ]; do sleep 1; done && udevadm settle"
    must "a creates the volumes" machine_sh a "vgcreate vg $MULTIPATH &&
        for v in ${VOLUMES[*]}; do lvcreate --yes -L 64M -n \$v vg || exit; done"
    each "it mounts its volume" "vgchange -ay vg && mkfs.ext4 -q /dev/vg/@@ &&
        echo '/dev/vg/@@ /mnt ext4 _netdev,nofail 0 0' >>/etc/fstab &&
        systemctl daemon-reload && systemctl start mnt.mount"
}

cluster_off() {
    local h
    heal_everything >/dev/null
    for h in "${LAB_HOSTS[@]}"; do
        machine_off "$h"
    done
}

# The consoles have the journals.
lab_logs_clean() {
    ! grep -aEH '[Aa]ssertion|segfault|traps:|general protection|code=dumped' \
        "$LAB_DIR"/log/console-[abc]
}

lab_dump() {
    local h
    for h in "${LAB_HOSTS[@]}"; do
        diag "---- $h" && diag "$(tail -n 60 "$LAB_DIR/log/console-$h" | tr -d '\r')"
    done
}

# volumes_on HOST DEVICE - a condition: all volumes are active, and on that device.
volumes_on() {
    machine_sh "$1" "cd /sys/class/block/\$(basename \$(realpath $2))/holders &&
        [ \"\$(cat */dm/name | sort | xargs)\" = '${VOLUMES[*]/#/vg-}' ]"
}

# ask SOCKET ARGUMENT... - for ask.sh; the packaged units use /run/detour.
ask() {
    local name=${1#"$LAB_RUN"/}
    in_host "${name%%/*}" /lab/ask "/run/detour/${name#*/}" "${@:2}"
}

# ---- steps and checks ----------------------------------------------------------

# configure_lvm HOST SETTINGS - in the section "devices" of Debian's lvm.conf.
configure_lvm() {
    must "$1 has $2" machine_sh "$1" "sed -i '/^devices {/a $2' /etc/lvm/lvm.conf"
}

# lvm_filter HOST - Proxmox VE's default.
lvm_filter() {
    configure_lvm "$1" 'global_filter=["r|/dev/zd.*|","r|/dev/rbd.*|","r|/dev/nbd.*|"]'
}

# lvm_devices HOST
lvm_devices() {
    configure_lvm "$1" 'use_devicesfile = 1 search_for_devnames = "all"'
    must "$1 has a devices file" machine_sh "$1" \
        "lvm vgimportdevices vg && grep mpath- /etc/lvm/devices/system.devices"
}

# expect_volumes DEVICE WHEN
expect_volumes() {
    local h
    for h in "${LAB_HOSTS[@]}"; do
        must "$h has its volumes on $1" volumes_on "$h" "$1"
    done
    expect_writers "$2"
}

# expect_check HOST - detourctl check has no problem, and nothing to say of LVM or
# of users that bypass detour.
expect_check() {
    is "$1: check is satisfied" "$(machine_sh "$1" "detourctl --json check" | jq -r '
        .problems, (.findings[] | select(.level == "problem" or
            (.text | test("LVM|multipath|without detour"))) | .text)')" 0
}

# settings - what init may change, on all hosts.
settings() {
    local h
    for h in "${LAB_HOSTS[@]}"; do
        machine_sh "$h" "cksum /etc/lvm/*.conf; find /etc/multipath /etc/udev -name '*detour*';
            grep -hso 'IDTYPE=[^ ]* IDNAME=[^ ]*' /etc/lvm/devices/*;
            dmsetup table $LAB_LUN | grep -c queue_if_no_path"
    done
}

reserved() {
    machine_sh san "cat /sys/kernel/config/target/core/iblock_0/lun0/pr/res_holder" |
        grep -q '^SPC-3 Reservation'
}

# lose_paths HOST
lose_paths() {
    must "$1's peer stands by" within 60000 peers_serve "$1"
    black_hole "$1"
    expect_route "$1" "redirected *" 60000
    expect_writers "all paths of $1 are down"
    heal_paths "$1"
    expect_route "$1" local 180000
    expect_writers "$1 has failed back"
}

# reboot_host HOST - its last file is in the page cache, so the shutdown has to write it.
reboot_host() {
    local sum
    sum=$(machine_sh "$1" "head -c 1M /dev/urandom | tee /mnt/last | cksum")
    machine_sh "$1" "systemctl reboot --no-block"
    must "$1 shuts down" within 300000 machine_dead "$1"
    cluster_boot "$1"
    must "$1 mounts its volume by itself" within 180000 machine_sh "$1" "mountpoint /mnt"
    is "it has what $1 wrote last" "$(machine_sh "$1" "cksum </mnt/last")" "$sum"
}

# expect_rebooted HOST
expect_rebooted() {
    expect_volumes "$DEVICE" "$1 has rebooted"
    must "$1's peer stands by" within 60000 peers_serve "$1"
    expect_check "$1"
}

expect_gone() {
    expect_volumes "$MULTIPATH" "moved back"
    is "the LUN has no keys" "$(machine_sh san "array keys")" ""
    each "detour's device is gone" "[ ! -e $DEVICE ]"
}
