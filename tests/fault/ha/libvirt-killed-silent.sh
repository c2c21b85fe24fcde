#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: deploy; needs: root kernel-hosts libvirtd virsh qemu-system-x86_64
# subject: deploy/ha/vm-hook tests/lib/libvirt.sh
# Host a loses its paths and networks.  Its real libvirt runs two VMs on partitions of
# /dev/detour/disk, and both are killed.  One was idle.  The other has left a write in io_uring,
# which the plugin will send when a returns, even after a fence.
#
# Goal: the idle VM stops.  The other counts as stopped only when its write has ended.

LAB_BACKEND=kernel LAB_SOCKET=both LAB_LUN_SIZE=64M KERNEL_MEMORY=1024M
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
LAB_HOSTS=(a b) LAB_START_MS=90000 PATIENCE_MS=180000 LAB_LUN_CONFIG=
has_kernel() { [[ $1 == a ]]; }
lun_device() { echo "iscsi://$(address san san1):3260,$(address san san2):3260/$LAB_IQN/$1"; }
dir=$(libvirt_dir a)

lab_up
start_hosts
lab_start device-a a "$BUILD/detour-device" --config "$LAB_DIR/a/detour.conf" --socket "$(socket a)" disk
eventually in_host a test -b /dev/detour/disk || lab_failed "no device"
in_host a sh -c 'addpart /dev/detour/disk 1 2048 32768 && addpart /dev/detour/disk 2 34816 32768 &&
    mkdir -p /etc/libvirt /run/libvirt'

libvirt_install_hook a
# One second for the writes that are not sent again, and a record of each stop's end.
sed 's/^STOP_S=.*/STOP_S=1/' "$dir/etc/hooks/qemu.d/detour" | install /dev/stdin "$dir/hook"
install /dev/stdin "$dir/etc/hooks/qemu.d/detour" <<END
#!/bin/sh
[ "\$2" = release ] || exec "$dir/hook" "\$@"
"$dir/hook" "\$@"
echo "\$1 has stopped" >>"$LAB_DIR/log/hook"
END
printf '#!/bin/sh\necho "$*" >>%s\n' "$LAB_DIR/log/hook" | install /dev/stdin "$dir/bin/logger"
PATH=$dir/bin:$PATH libvirt_start a

# start NAME PARTITION
start() {
    libvirt_define "<disk type='block' device='disk'>
        <driver name='qemu' type='raw' cache='none' io='io_uring'/>
        <source dev='/dev/detour/disk-part$2'/><target dev='vda' bus='virtio'/>
        </disk>" | sed "s/<name>vm</<name>$1</; s|/var/log/console|&-$1|" >"$LAB_DIR/$1.xml"
    eventually virsh_on a define "$LAB_DIR/$1.xml" || lab_failed "libvirt does not define $1"
    check "the VM $1 starts" virsh_on a start "$1" --paused
}
kill_vm() { in_host a kill -KILL "$(<"$dir/run/qemu/$1.pid")"; }
is_off() { [[ $(virsh_on a domstate "$1") == "shut off" ]]; }
has_write() { [[ $(in_host a sh -c 'cat /sys/class/block/nbd*p2/inflight') != *" 0" ]]; }

start idle 1
start busy 2
black_hole a
cut_network a 1
cut_network a 2
eventually route_is a queueing || lab_failed "a keeps its route"
# QEMU would give the guest's unaligned buffers to a thread, which keeps it from exiting.
virsh_on a qemu-monitor-command busy --hmp \
    'qemu-io -d /machine/peripheral/virtio-disk0/virtio-backend "aio_write 0 4k"' >"$LAB_DIR/log/write"
eventually has_write || lab_failed "the VM does not write"

kill_vm idle
check "the idle VM stops" eventually is_off idle
kill_vm busy
check "the other one's stop waits" eventually grep -q 'VM busy .*libvirt waits' "$LAB_DIR/log/hook"
check_fails "and has not ended" '' grep -x 'busy has stopped' "$LAB_DIR/log/hook"
check "the kernel still has its write" has_write

heal_paths a
heal_network a 1
heal_network a 2
check "a returns: the VM stops" eventually is_off busy
check_fails "and has left no write" '' has_write
lab_kill device-a TERM
lab_end
