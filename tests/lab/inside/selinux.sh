# SPDX-License-Identifier: BSD-3-Clause
# The plugin's sockets under enforcing SELinux, with the policy in selinux.cil.
# shellcheck shell=bash
#
# Goal: a QEMU in libvirt's domain can use each socket for VMs, also after a restart
# of the plugin, and can reach no other socket.

# shellcheck source=tests/lab/inside/guest.sh
. "$(dirname "$0")/guest.sh"
lab_enter "$@"

{ mount -t selinuxfs selinux /sys/fs/selinux &&
    dd if=/lab/policy of=/sys/fs/selinux/load bs=1M 2>/dev/null &&
    echo 1 >/sys/fs/selinux/enforce; } || lab_failed "SELinux does not enforce"

# as_vm SOCKET COMMAND... - qemu-io, confined
as_vm() (
    echo -n system_u:system_r:svirt_t:s0 >/proc/self/attr/exec || exit
    exec qemu-io -f raw "nbd+unix:///?socket=$1" "${@:2}"
)

lab_up
start_hosts
own=$(socket a)
for when in "at first" "after a restart"; do
    for path in "$own" "${own%.nbd}.fast"; do
        check "a confined QEMU uses ${path##*/} $when" \
            as_vm "$path" -c 'write -P 7 0 4k' -c 'read -P 7 0 4k'
    done
    kill_plugin a
    start_plugin a
done
check_fails "but not the control socket" 'Permission denied' \
    as_vm "$(control_socket plugin-a-vm)" -c quit
is "no thread keeps the labels" \
    "$(cat "/proc/${LAB_PID[plugin-a-vm]}"/task/*/attr/{fscreate,sockcreate} | tr -d '\0')" ""
lab_end
