#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: deploy; needs: root namespaces libvirtd virsh qemu-system-x86_64
# subject: deploy/ha/vm-hook tests/lib/libvirt.sh
# The array holds a write of b to the LUN "archive".  A real libvirt on a starts VMs.
#
# Goal: a VM on the other LUN starts, and one on "archive" does not.  At autostart, four
# blocked VMs share one time limit, and the VMs beside them start.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
# shellcheck source=tests/lib/libvirt.sh
. "$LAB_LIB/libvirt.sh"
if [[ ! ${LAB_DIR-} ]]; then
    [[ $(uname -m) == x86_64 ]] || skip_all "the VM needs x86_64"
fi
lab_enter "$@"
ARRAY_VOLUMES=2
# shellcheck source=tests/array/san.sh
. "$LAB_TOP/tests/array/san.sh"
LAB_HOSTS=(a b) LAB_START_MS=60000
LAB_LUN_CONFIG=$'probe_timeout = 5m\nio_timeout = 10m' # a held write causes no failover
WAIT_S=20

lab_up
for host in a b; do
    printf '\n[lun archive]\ndevice = %s\n%s\n' "$(lun_device 2)" "$LAB_LUN_CONFIG" \
        >>"$LAB_DIR/$host/detour.conf"
done
start_hosts
for host in a b; do
    LAB_LUN=archive start_plugin $host other
    LAB_LUN=archive eventually route_is $host local other || lab_failed "$host has no second LUN"
done

libvirt_up() {
    rm -rf "$(libvirt_dir a)"/{drivers,run}
    PATH=$(libvirt_dir a)/bin:$PATH libvirt_start a "$LAB_RUN/a" /run/detour
}

# define NAME [CLIENT] - a VM on that plugin's socket, or without a disk.
define() {
    local disk=
    [[ ! ${2-} ]] ||
        disk=$(libvirt_disk "protocol='nbd'" "$LAB_TOP/docs/attaching-vms.md" | sed "s/vmstore\.fast/$2.nbd/")
    libvirt_define "$disk" | sed "s/<name>vm</<name>$1</" >"$LAB_DIR/vm.xml"
    within 120000 virsh_on a define "$LAB_DIR/vm.xml" || lab_failed "libvirt does not define $1"
}

mkdir /run/detour
libvirt_install_hook a
# The other limits leave room for a busy machine.
sed -i -E "s/patience=(60|300)/patience=$WAIT_S/; s/patience=1s/patience=10s/
    s/SERIES_GAP_S=[0-9]+/SERIES_GAP_S=600/" "$(libvirt_dir a)/etc/hooks/qemu.d/detour"
libvirt_up
define vm vm
define blocked other

array rule name=old lun=2 op=write hold=before >/dev/null
lab_start writer b qemu-io -f raw -c 'write 0 4k' "$(uri b other)"
within 30000 array_holds old 1 || lab_failed "the array holds no write"

check "the VM on the healthy LUN starts" virsh_on a start vm
libvirt_expect_io "it has booted"
check "and stops" virsh_on a destroy vm
check_fails "the VM on the other LUN does not" 'peer b, lun archive: not clear' virsh_on a start blocked

for name in vm2 vm3 vm4; do
    define $name other
done
define router
for name in blocked vm2 vm3 vm4 router vm; do
    virsh_on a autostart $name
done
lab_kill libvirt-a TERM
: >"$LAB_DIR/log/asked"
sed -i "2i echo \"\$*\" >>$LAB_DIR/log/asked" "$(libvirt_dir a)/bin/detourctl"
libvirt_up
autostart_has_ended() {
    [[ $(grep -c 'Failed to autostart' "$LAB_DIR/log/libvirt-a") == 4 &&
        $(virsh_on a list --name | sort | xargs) == "router vm" ]]
}
check "after the autostart, the other VMs run" within 300000 autostart_has_ended
is "only one blocked VM has had the whole time" "$(grep -c -- "^gone .* --wait ${WAIT_S}s --lun archive" "$LAB_DIR/log/asked")" 1
virsh_on a destroy router
virsh_on a destroy vm

array release old >/dev/null
array forget old >/dev/null
check "it starts when the write has ended" within 120000 virsh_on a start blocked
check "and stops" virsh_on a destroy blocked
lab_end
