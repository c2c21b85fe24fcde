#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: deploy; needs: root namespaces libvirtd virsh qemu-system-x86_64
# A VM with a vhost-user disk and no keeper migrates after its plugin has died with
# a write in the array.
#
# Goal: the migration fails, or the new host serves no request that this write could
# undo.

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

manual=$LAB_TOP/docs/attaching-vms.md
disk=$(sed -n "/<disk type='vhostuser'/,/<\/disk>/p" "$manual")
memory=$(sed -n '/<memoryBacking>/,/<\/memoryBacking>/p' "$manual")

serve() {
    printf '%s\n' "vhost = $LAB_RUN/$1/vm7.vhost" "vhost-size = 4M" >"$LAB_DIR/$1/vm7.conf"
    LAB_PARAMETERS=parameters=$LAB_DIR/$1/vm7.conf start_plugin "$1"
}

is_stopped() { [[ $(field plugin-a-vm .vhost.broken_queues) == 1 ]]; }

mkdir /run/detour
for host in a b; do
    start_proxy $host
    serve $host
    libvirt_start $host "$LAB_RUN/$host" /run/detour
done
for host in a b; do
    within 60000 test -S "$(libvirt_dir $host)/run/libvirt-sock" ||
        lab_failed "libvirtd of $host does not run"
done
diag "$(qemu-system-x86_64 --version | head -n 1)"
libvirt_define "$disk" "$memory" >"$LAB_DIR/vm.xml"
virsh_on a create "$LAB_DIR/vm.xml" >"$LAB_DIR/log/create" 2>&1 ||
    lab_failed "libvirt does not start the VM"
libvirt_expect_io "it has booted"
libvirt_migrate b "with a plugin on each host"

array rule name=old 'initiator=*:b*' op=write hold=before count=1 >/dev/null
within 30000 array_holds old 1 || lab_failed "the array holds no write"
kill_plugin b
round=$(libvirt_round)
if virsh_on b migrate vm --live --desturi "$(libvirt_uri a)" --migrateuri "unix://$LAB_DIR/migration-a"; then
    LIBVIRT_HOST=a
    check "the new host stops the queue" eventually is_stopped
    check "and says why" logged plugin-a-vm 'has moved while its old plugin had requests in flight'
    check_fails "the VM writes nothing meanwhile" '' within 3000 libvirt_round_above "$round"
    array release old >/dev/null
else
    serve b
    array release old >/dev/null
    libvirt_expect_io "after a migration that QEMU has refused"
fi
check "it is stopped" virsh_on "$LIBVIRT_HOST" destroy vm
lab_end
