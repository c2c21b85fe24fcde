# SPDX-License-Identifier: BSD-3-Clause
# A cluster before detour, on the whole SAN: Debian hosts with open-iscsi,
# dm-multipath and one shared volume group.  Read it after debian.sh.
# shellcheck shell=bash disable=SC2034 # what tests/lib reads
#
# Each host has the volume vg/HOST in its fstab, and verifying writers on it.

LAB_HOSTS=(a b)
LAB_LUN=vmstore
MULTIPATH=/dev/mapper/$LAB_LUN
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

# cluster_files HOST - detour's certificates, and the timers of docs/san.md.
# multipath queues without paths, as its entry for LIO says.
cluster_files() {
    local root=$LAB_DIR/machine-$1/root h
    local etc=$root/etc from=$LAB_TOP/tests/lab/machine
    install -D -t "$root/lab" "$BUILD"/tests/tools/{ask,guestload} &&
        machine_config "$1" && rm "$etc/detour/detour.conf" && mkdir "$etc/iscsi" || return 1
    echo "InitiatorName=${LAB_IQN%:*}:$1" >"$etc/iscsi/initiatorname.iscsi"
    cp "$from/iscsid-recommended.conf" "$etc/iscsi/iscsid.conf"
    sed "/no_path_retry/d; /^blacklist/a wwid ${SAN_DEVICE##*/}1" \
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

cluster_up() {
    local h
    dd if=/dev/zero of="$LAB_DIR/lun0" bs=1M count=16 conv=notrunc status=none
    for h in "${LAB_HOSTS[@]}"; do
        { cluster_files "$h" && debian_disks "$h"; } || lab_failed "$h has no disks"
    done
    cluster_boot "${LAB_HOSTS[@]}"
    each "it logs in to the array" "systemd-sysusers && for p in $SAN_PORTALS; do
        iscsiadm -m node -T $LAB_IQN -p \$p --op new; done &&
        iscsiadm -m node --op update -n node.startup -v automatic && iscsiadm -m node --login &&
        until [ -e $MULTIPATH ]; do sleep 1; done && udevadm settle"
    must "a creates the volumes" machine_sh a "vgcreate vg $MULTIPATH &&
        for h in ${LAB_HOSTS[*]}; do lvcreate --yes -L 64M -n \$h vg || exit; done"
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
        "$LAB_DIR"/log/console-[ab]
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
        [ \"\$(cat */dm/name | sort | xargs)\" = '${LAB_HOSTS[*]/#/vg-}' ]"
}

# ask SOCKET ARGUMENT... - for ask.sh; the packaged units use /run/detour.
ask() {
    local name=${1#"$LAB_RUN"/}
    in_host "${name%%/*}" /lab/ask "/run/detour/${name#*/}" "${@:2}"
}

# ---- the writers: tests/tools/guestload.c --------------------------------------

writers_start() {
    must "$1: the writers start" machine_sh "$1" "rm -rf /run/end /run/load /mnt/load;
        mountpoint /mnt && mkdir /mnt/load || exit;
        { until [ -e /run/end ]; do sleep 1; done; echo end; } 2>/dev/null |
            /lab/guestload /mnt/load 999 >/run/load 2>&1 &
        until grep -qs . /run/load; do sleep 0.5; done; grep ^ready /run/load"
}

requests() {
    machine_sh "$1" "sed -n 's/^tick.* //p' /run/load | tail -n 1"
}

requests_above() {
    (($(requests "$1") > $2))
}

# writers_go_on HOST N - they get past N requests, and have reported nothing.
writers_go_on() {
    within 120000 requests_above "$1" "$2" &&
        machine_sh "$1" "! grep -vE '^(ready|tick)' /run/load"
}

# expect_writers WHEN - more requests than a tick can be behind.
expect_writers() {
    local h
    local -A before
    for h in "${LAB_HOSTS[@]}"; do
        before[$h]=$(requests "$h")
    done
    for h in "${LAB_HOSTS[@]}"; do
        must "$h writes without an error: $1" writers_go_on "$h" $((before[$h] + 8))
    done
}

# writers_end HOST - they read all their data once more.
writers_end() {
    must "$1: the writers saw no error and no mismatch" machine_sh "$1" "touch /run/end;
        until grep -q ^total /run/load; do sleep 1; done; tail -n 5 /run/load;
        grep -q '^total.* errors 0 mismatches 0' /run/load"
}
