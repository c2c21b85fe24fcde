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

# shellcheck disable=SC2016 # for the inner shell
confined=(bash -ec 'echo -n system_u:system_r:svirt_t:s0 >/proc/self/attr/exec; exec "$@"' -)

# use SOCKET [WRAPPER...]
use() {
    timeout 30 "${@:2}" qemu-io -f raw "nbd+unix:///?socket=$1" \
        -c 'write -P 7 0 4k' -c 'read -P 7 0 4k'
}

lab_up
start_hosts
own=$(socket a)
for when in "at first" "after a restart"; do
    for path in "$own" "${own%.nbd}.fast"; do
        check "a confined QEMU uses ${path##*/} $when" use "$path" "${confined[@]}"
    done
    kill_plugin a
    start_plugin a
done
check_fails "but not the control socket" 'Permission denied' \
    use "$(control_socket plugin-a-vm)" "${confined[@]}"

vhost=$LAB_RUN/a/vm.vhost
kill_plugin a
LAB_PARAMETERS=vhost=$vhost start_plugin a
lab_start bridge a "${confined[@]}" nbdkit -f -U "$LAB_RUN/bridge" \
    "$BUILD/tests/vhost/nbdkit-vhost-plugin.so" "vhost=$vhost"
within 20000 test -S "$LAB_RUN/bridge"
check "a confined VM uses the vhost-user socket" use "$LAB_RUN/bridge"
lab_start user a qemu-io -f raw "nbd+unix:///?socket=$LAB_RUN/bridge" -c 'sleep 600000'
record_label() {
    local fd
    for fd in "/proc/${LAB_PID[bridge]}"/fd/*; do
        [[ $(readlink "$fd") == *in-flight* ]] && /lab/stat -L -c %C "$fd" && return
    done
    return 1
}
eventually record_label
is "its in-flight record has the label of the sockets" "$(record_label 2>&1)" \
    system_u:object_r:svirt_image_t:s0
lab_kill user KILL
lab_kill bridge KILL
is "no thread keeps the labels" \
    "$(cat "/proc/${LAB_PID[plugin-a-vm]}"/task/*/attr/{fscreate,sockcreate} | tr -d '\0')" ""
lab_end
