#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: root kernel-hosts
# The array drops a write of a host with our systemd units.  Like a distribution's kernel,
# and unlike that of dropped-commands.sh, its kernel has SOCK_DESTROY.
#
# Goal: the units' privileges suffice to close the connection, so the write completes long
# before Linux's timeout of a minute.  Without CAP_NET_ADMIN, the log says why it does not.

LAB_BACKEND=kernel KERNEL_ARRAYS=1 LAB_FAST_IO_FAIL=15 PATIENCE_MS=90000
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
# shellcheck source=tests/lib/servers.sh
. "$LAB_LIB/servers.sh"
servers_enter "$@"
# shellcheck source=tests/array/san.sh
. "$LAB_TOP/tests/array/san.sh"
LAB_HOSTS=(a)

server_prepare() { server_unprivileged "$2"; }

# write_block BYTE - to block 7.
write_block() {
    server a "qemu-io -f raw -t none -c 'write -P $1 28k 4k' /dev/detour/$LAB_LUN" >/dev/null &&
        : >"$LAB_DIR/written$1"
}

# drop_write BYTE
drop_write() {
    array rule "name=hang$1" op=write lba=56 count=1 hold=before >/dev/null
    write_block "$1" &
    eventually array_holds "hang$1" 1 || lab_failed "the write does not hang"
    array reboot 1 && array reboot 2
}

lab_up
{ server_booted a && eventually server_map a 1; } || lab_failed "a does not boot"
LAB_DEVICE[a]=/dev/mapper/$(server_map a 1)
machine_config a
server a "systemctl start detour-device@$LAB_LUN" || lab_failed "the units do not start"
mkdir -p "$LAB_DIR/a/state"
array_is_proven a aborts-silent
server a "echo '$(<"$LAB_DIR/a/state/arrays")' >/var/lib/detour/arrays"
check "a write completes" write_block 1
check "the plugin is not root" server a "pgrep -u detour nbdkit"
nap 2000 # a report of a reset just after a start is only a greeting

drop_write 2
check "a dropped write completes" within 40000 test -e "$LAB_DIR/written2"
check "because a helper has closed its connection" logged kernel-a 'closed its iSCSI connection'
check "its data is on the LUN" server a "qemu-io -r -f raw -t none -c 'read -P 2 28k 4k' ${LAB_DEVICE[a]}"

printf '%s\n' '[Service]' 'CapabilityBoundingSet=~CAP_NET_ADMIN' \
    >"$(server_root a)/etc/systemd/system/detour-.service.d/less.conf"
server a "systemctl daemon-reload; systemctl try-restart detour-proxy detour-plugin@$LAB_LUN"
check "without CAP_NET_ADMIN, writes complete" write_block 3
nap 2000
drop_write 4
check "but a connection cannot be closed" within 40000 logged kernel-a 'cannot be closed: Operation not permitted'
check "and the dropped write still hangs" test ! -e "$LAB_DIR/written4"
lab_end
