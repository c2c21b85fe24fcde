#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: root kernel-hosts ansible-playbook ssh
# The Ansible role retires LUNs, beside verifying guests on another one.
#
# Goal: it refuses a LUN in a volume group.  Then no key and no device is left, and the unmap hangs nothing.
# Timeline: the reserved LUN "old" is retired at once.  The LUN "idle" is absent first, and retired in the next run.

# shellcheck source=tests/lib/site.sh
. "$(dirname "$0")/../../lib/site.sh"
LAB_HOSTS=(a b) ARRAY_VOLUMES=3
site_enter "$@"

WWID=36de70c0000000000000000000000000 # and the LUN's number

# link LUN-NUMBER
link() { echo "/dev/disk/by-id/dm-uuid-mpath-$WWID$1"; }

add_luns() {
    local h next="sed -n '/^The changes/,\$s/^    //p' /run/init | sh -e"
    for h in "${LAB_HOSTS[@]}"; do
        typed "$h" "rm -rf /var/lib/apt/lists/*_* # apt would take long to read them
            detourctl init --yes old=$(link 1) idle=$(link 3) >/run/init; $next
            sed -i 's/^driver = auto/driver = nbd\n${LAB_LUN_CONFIG//$'\n'/\\n}/' /etc/detour/detour.conf
            sed -i '/^.lun idle/,/^reserve/s/^reserve = .*/reserve = never/' /etc/detour/detour.conf
            systemctl reload detour-proxy detour-health
            systemctl enable --now detour-{plugin,device}@{old,idle}
            detourctl init --yes >/run/init; $next
            detourctl accept long-timers # the lab's own"
    done
    eventually server a "sleep 2; detourctl reserve old" || lab_failed "the LUN is not reserved"
    typed a "vgcreate vg /dev/detour/old"
}

# write_inventory STATE - of the LUN idle.
write_inventory() {
    local h settings
    settings=$(printf 'driver=nbd\n%s' "$LAB_LUN_CONFIG" | sed -n 's/ *= */: /p' | paste -sd , | sed "s/,/, /g")
    {
        echo "detour:"
        echo "  hosts:"
        for h in "${LAB_HOSTS[@]}"; do
            echo "    $h: {ansible_host: $(address "$h" admin), detour_number: $(host_number "$h"),"
            echo "        detour_addresses: [$(address "$h" net1), $(address "$h" net2)]}"
        done
        echo "  vars:"
        echo "    ansible_user: root"
        echo "    ansible_python_interpreter: /usr/bin/python3"
        echo "    detour_packages: $(server_root a)/root/deb"
        echo "    detour_pki_dir: ''"
        echo "    detour_reserve: auto"
        echo "    detour_luns:"
        echo "      disk: {device: $(link 2), wwid: ${WWID}2, $settings}"
        echo "      old: {device: $(link 1), wwid: ${WWID}1, $settings, state: retired}"
        echo "      idle: {device: $(link 3), wwid: ${WWID}3, $settings, reserve: never, state: $1}"
    } >"$LAB_DIR/inventory.yml"
}

playbook() {
    PATH=$BUILD:$PATH HOME=$LAB_DIR LC_ALL=C.UTF-8 ANSIBLE_PIPELINING=1 ANSIBLE_TIMEOUT=120 ANSIBLE_HOST_KEY_CHECKING=0 \
        ANSIBLE_SSH_CONTROL_PATH_DIR=$LAB_RUN ANSIBLE_INTERNAL_POLL_INTERVAL=0.05 \
        ansible-playbook -i "$LAB_DIR/inventory.yml" --ssh-common-args='-F none -oUserKnownHostsFile=/dev/null' \
        --private-key "$(server_root a)/root/.ssh/id_ed25519" "$LAB_TOP/deploy/ansible/detour.yml" </dev/null 2>&1 |
        tee -a "$LAB_DIR/log/playbook"
    return "${PIPESTATUS[0]}"
}

# expect_no_device NAME LUN-NUMBER
expect_no_device() {
    local h files
    files="/dev/detour/$1 $(link "$2") /sys/bus/scsi/devices/*:$2"
    for h in "${LAB_HOSTS[@]}"; do
        is "$h has no device of $1" "$(server "$h" "ls -d $files 2>/dev/null || :")" ""
    done
}

site_up
add_luns
write_inventory absent
check_fails "a LUN in a volume group is refused" 'old is in volume group vg' playbook
check "and keeps its keys" grep de70 <(spare_keys)

typed a "vgremove vg; pvremove /dev/detour/old"
check "an empty one is retired" playbook
is "it has no key or reservation" "$(spare_keys)" ""
expect_no_device old 1
check "an absent LUN keeps its multipath device" server b "test -b $(link 3) -a ! -e /dev/detour/idle"

write_inventory retired
check "until it is retired too" playbook
expect_no_device idle 3

array map 1 0 >/dev/null
array map 3 0 >/dev/null
for h in "${LAB_HOSTS[@]}"; do
    check "lvs does not hang on $h after the unmap" server "$h" "timeout -s KILL 60 lvs"
done
check "status passes on all hosts" eventually cluster_passes
guests_stop
lab_end
