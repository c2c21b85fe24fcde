#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: deploy; needs: root namespaces libvirtd virsh qemu-system-x86_64
# The manual's <disk type='vhostuser'> under real libvirt daemons on two hosts.
#
# Goal: a verifying VM sees no error and no wrong data across a kill of the plugin
# with a write in flight, growth, a failover with a held write, live migrations
# from and to the redirected host, and the failback.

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
lab_up

manual=$LAB_TOP/docs/attaching-vms.md
disk=$(sed -n "/<disk type='vhostuser'/,/<\/disk>/p" "$manual")
memory=$(sed -n '/<memoryBacking>/,/<\/memoryBacking>/p' "$manual")

# serve HOST SIZE
serve() {
    printf '%s\n' "vhost = $LAB_RUN/$1/vm7.vhost" "vhost-offset = 1M" \
        "vhost-size = $2" >"$LAB_DIR/$1/vm7.conf"
    LAB_PARAMETERS=parameters=$LAB_DIR/$1/vm7.conf start_plugin "$1"
}

# hold NAME - the VM's next write on a stays in the array.
hold() {
    array rule "name=$1" 'initiator=*:a*' op=write hold=before count=1 >/dev/null
    check "a write is in flight" within 30000 array_holds "$1" 1
}

vm_says() {
    libvirt_console | grep -qx "$1"
}

mkdir /run/detour
for host in a b; do
    start_proxy $host
    serve $host 4M
    libvirt_start $host "$LAB_RUN/$host" /run/detour
done
for host in a b; do
    within 60000 test -S "$(libvirt_dir $host)/run/libvirt-sock" ||
        lab_failed "libvirtd of $host does not run"
done
diag "libvirt $(virsh --version), $(qemu-system-x86_64 --version | head -n 1)"
libvirt_define "$disk" "$memory" >"$LAB_DIR/vm.xml"
virsh_on a create "$LAB_DIR/vm.xml" >"$LAB_DIR/log/create" 2>&1 ||
    lab_failed "libvirt does not start the VM"
libvirt_expect_io "it has booted"
check "it has its range" vm_says "sectors 8192"

hold kill
kill_plugin a
serve a 4M
libvirt_expect_io "after a kill of the plugin"
array release kill >/dev/null
libvirt_expect_io "after the release of that write"

for host in a b; do
    stop_plugin $host
    serve $host 8M
done
check "it sees the larger disk" within 60000 vm_says "sectors 16384"

hold failover
libvirt_cut_paths a
expect_route a "redirected b" 30000
libvirt_expect_io "after a failover"
array release failover >/dev/null
libvirt_expect_io "after the release of that write"

libvirt_migrate b "from a redirected host"
libvirt_migrate a "to a redirected host"

heal_paths a
expect_route a local 120000
libvirt_expect_io "after the failback"
check "it is stopped" virsh_on a destroy vm
check "and its writes have ended" ctl a settled --wait 10s
lab_end
