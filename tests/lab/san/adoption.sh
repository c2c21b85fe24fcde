# SPDX-License-Identifier: BSD-3-Clause
# A running cluster with shared LVM on dm-multipath adopts detour, and gives it up.
# shellcheck shell=bash disable=SC2034 # what the lab reads
#
# Goal: no VM sees an error at any step, and a rebooted host has its volumes on detour
# again.  a has an LVM devices file; b and c have Proxmox VE's default filter.
#
# Timeline: libvirt runs a verifying VM on each of three hosts, on a logical volume.
# Install with Ansible, which moves the volumes; reserve.  b loses its paths and gets
# them back.  a is emptied, reboots and takes its VM back.  Go all the way back.
#
# The commands, their output and the inventory are read from the manual.  Only
# names and addresses are replaced.  The inventory also gets longer timeouts, since
# emulated hosts are slow.

# shellcheck source=tests/lab/outside/debian.sh
. "$LAB_TOP/tests/lab/outside/debian.sh"
# shellcheck source=tests/lab/outside/lvm-cluster.sh
. "$LAB_TOP/tests/lab/outside/lvm-cluster.sh"
# shellcheck source=tests/lib/adoption-steps.sh
. "$LAB_LIB/adoption-steps.sh"

VOLUMES=(a b c web1 web2 web3)
NAMES='s/\bh1\b/a/g; s/\bh2\b/b/g; s/\bh3\b/c/g; s/10\.0\.\([12]\)\./10.77.1\1.1/g'
TIMERS=(probe_interval=2s probe_timeout=5s io_timeout=5s slow_window=10s link_timeout=5s
    open_timeout=10s standby_interval=5s failback_after=1s)
ADMIN=$LAB_DIR/admin
SAID=$LAB_DIR/said
# The hosts' slow clocks must not fall behind the one that dates their certificates.
DEBIAN_CLOCK=tomorrow

# The administrator's machine is not emulated, and has the real clock.
on() {
    if [[ $1 == admin ]]; then
        # shellcheck disable=SC2016 # $0 and $1 are the inner shell's
        env -i HOME=/root LC_ALL=C.UTF-8 PATH=/usr/sbin:/usr/bin:/sbin:/bin \
            DEBIAN_FRONTEND=noninteractive unshare --mount --pid --fork sh -c '
                mount --rbind /dev "$0/dev" && mount -t proc proc "$0/proc" &&
                chroot "$0" sh -c "cd /root && $1"' "$ADMIN/root" "$2" </dev/null 2>&1
    else
        machine_sh "$1" "cd /root && $2"
    fi | tee "$SAID"
    return "${PIPESTATUS[0]}"
}

admin_up() {
    local root=$ADMIN/root
    { mkdir -p "$ADMIN"/{upper,work,root} &&
        mount -t overlay admin -o "lowerdir=$MACHINE_CACHE/root" \
            -o "upperdir=$ADMIN/upper,workdir=$ADMIN/work" "$root" &&
        ip addr replace 10.77.11.254/24 dev net1; } || lab_failed "no machine admin"
    cp "$LAB_DIR"/machine-a/root/etc/hosts "$root/etc"
    allow_ssh "$root"
    equip_admin "$root"
    {
        blocks "Describe the cluster" yaml | sed "$NAMES"
        printf '        %s\n' "${TIMERS[@]/=/: }"
        echo "    detour_timeout: $((60 * LAB_SLOW))"
    } >"$root/root/inventory.yml"
}

admin_off() {
    umount "$ADMIN/root" 2>/dev/null && rm -rf "$ADMIN"
}

# host_files HOST ROOT - its VM is throttled, since it is emulated twice.
host_files() {
    local vm
    vm=web$(host_number "$1")
    allow_ssh "$2"
    guest_install "$2"
    systemd-id128 new >"$2/etc/machine-id"
    guest_domain "$vm" block "<source dev='/dev/vg/$vm'/>
      <iotune><total_iops_sec>40</total_iops_sec></iotune>" >"$2/root/vm.xml"
    GUEST_ON[$vm]=$1
}

guest_console() {
    machine_sh "${GUEST_ON[$1]}" "tail -n 2 /var/log/libvirt/qemu/$1.console"
}

expect_writers() {
    expect_guests "$1"
}

# migrate VM TO
migrate() {
    must "$1 migrates to $2" on "${GUEST_ON[$1]}" \
        "virsh migrate --live --persistent --undefinesource $1 qemu+ssh://$2/system"
    GUEST_ON[$1]=$2
}

adopt() {
    local h
    typed=0
    follow Install "$NAMES"
    expect_volumes "$DEVICE" "moved onto detour"
    check_fails "the LUN is not reserved yet" "" reserved
    for h in "${LAB_HOSTS[@]}"; do
        expect_check "$h"
    done
    follow "Reserve the LUN" "$NAMES"
    must "the array confirms it" reserved
    must "and has keys" test -n "$(machine_sh san "array keys")"
    at_most "commands from the packages to a protected VM" "$typed" 5 commands
    expect_guests "reserved"
}

# The guests do notice wrong data.  Their own next write may undo the damage.
spoilt() {
    machine_sh c "dd if=/dev/zero of=/dev/vg/web1 bs=128k count=1 oflag=direct"
    guest_console web1 | grep '^wrong'
}

story() {
    local original
    cluster_up host_files
    admin_up
    lvm_devices a
    lvm_filter b
    lvm_filter c
    original=$(settings)
    each "libvirt starts its VM" "virsh define /root/vm.xml && virsh start \$(virsh list --all --name)"
    expect_volumes "$MULTIPATH" "before detour"

    adopt
    lose_paths b
    migrate web1 c
    reboot_host a
    migrate web1 a
    expect_rebooted a

    follow "Go back" "$NAMES"
    expect_guests "unreserved"
    follow Uninstall "$NAMES"
    expect_gone
    is "the settings are as before" "$(settings)" "$original"
    each "the packages are gone" "! command -v detourctl"
    check "a VM whose disk is overwritten reports it" within 60000 spoilt
}

leave() {
    cluster_off
    admin_off
}

[[ ! ${LAB_NO_DEBIAN-} ]] || skip_all "$LAB_NO_DEBIAN"
[[ -e $BUILD/tests/lab/small-vm ]] || skip_all "the small VM is not built"
trap leave EXIT
debian_with_libvirt
leave
story
story_end
