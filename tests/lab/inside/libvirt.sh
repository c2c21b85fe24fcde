# SPDX-License-Identifier: BSD-3-Clause
# The manual's <disk type='block'> on /dev/detour/vmstore, over dm-multipath.
# shellcheck shell=bash disable=SC2034 # what the lab's words read
#
# Goal: as in tests/cli/libvirt-socket.sh.  tests/fault/vm/libvirt-device.sh puts
# libvirt, QEMU and the manual into the guest.

# shellcheck source=tests/lab/inside/guest.sh
. "$(dirname "$0")/guest.sh"
lab_enter "$@"
# shellcheck source=tests/lab/inside/disk.sh
. "$(dirname "$0")/disk.sh"
# shellcheck source=tests/lib/libvirt.sh
. "$LAB_LIB/libvirt.sh"
LUN_MIB=16
LAB_LUN_CONFIG+=$'\nqueue_limit = 8s'

lab_up
trap device_leave EXIT
start_hosts
device_up
device_start of-b "$(socket b)"
check "b has its device" within 20000 device_is /dev/detour/of-b

# Each daemon sees its own host's device under the same name.
mkdir -p /etc/libvirt /var/{lib,log,cache} "$LAB_DIR"/dev-{a,b}
ln -s "$(readlink -f "$DEVICE")" "$LAB_DIR/dev-a/vmstore"
ln -s "$(readlink -f /dev/detour/of-b)" "$LAB_DIR/dev-b/vmstore"
for host in a b; do
    libvirt_start $host "$LAB_DIR/dev-$host" /dev/detour
done
disk=$(libvirt_disk "dev=.$DEVICE./" /lab/manual) || lab_failed "the manual has no such disk"
libvirt_story "$disk" yes
lab_kill device-of-b TERM
lab_end
