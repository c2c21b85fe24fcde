#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: deploy; needs: root namespaces libvirtd virsh qemu-system-x86_64
# A VM is killed on a while the array holds its write, under real libvirt daemons
# with detour's hook.
#
# Goal: the VM counts as stopped on a, and starts on b, only when that write has ended.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
# shellcheck source=tests/lib/libvirt.sh
. "$LAB_LIB/libvirt.sh"
if [[ ! ${LAB_DIR-} ]]; then
    [[ $(uname -m) == x86_64 ]] || skip_all "the VM needs x86_64"
fi
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$LAB_TOP/tests/array/san.sh"
LAB_HOSTS=(a b)
LAB_LUN_CONFIG=$'probe_timeout = 30s\nio_timeout = 60s' # a held write causes no failover
lab_up
start_hosts

# A running hook keeps libvirt from answering.
state_is() {
    [[ $(timeout 3 virsh --quiet --connect "$(libvirt_uri "$1")" domstate vm) == "$2" ]]
}

mkdir /run/detour
disk=$(libvirt_disk "protocol='nbd'" "$LAB_TOP/docs/attaching-vms.md" | sed 's/vmstore\.fast/vm.nbd/')
libvirt_define "$disk" >"$LAB_DIR/vm.xml"
for host in a b; do
    libvirt_install_hook $host
    PATH=$(libvirt_dir $host)/bin:$PATH libvirt_start $host "$LAB_RUN/$host" /run/detour
done
for host in a b; do
    within 60000 virsh_on $host define "$LAB_DIR/vm.xml" ||
        lab_failed "libvirtd of $host does not run"
done
check "the VM starts" virsh_on a start vm
libvirt_expect_io "it has booted"

array rule name=old 'initiator=*:a*' op=write hold=before count=1 >/dev/null
within 30000 array_holds old 1 || lab_failed "the array holds no write"
kill -KILL "$(<"$(libvirt_dir a)/run/qemu/vm.pid")"
virsh_on b start vm >"$LAB_DIR/log/start" 2>&1 &
start=$!
check_fails "gone names the host that has the write" 'peer a, .*not clear: a write of its plugin vm' \
    ask_gone b --any
check_fails "the VM does not count as stopped on a" '' state_is a "shut off"
check_fails "and does not run on b" '' test -e "$(libvirt_dir b)/run/qemu/vm.pid"
check "the array still holds the write" array_holds old 1

array release old >/dev/null
wait $start
is "the write has ended: the VM starts on b" $? 0
check "and has stopped on a" eventually state_is a "shut off"
LIBVIRT_HOST=b
libvirt_expect_io "after the start"
check "it is stopped" virsh_on b destroy vm
lab_end
