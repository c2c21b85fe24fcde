#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: namespaces qemu-system-x86_64
# A host is upgraded from the last release, and rolled back, under a verifying Linux
# guest on vhost-user-blk.
#
# Goal: the guest sees only pauses.  Its connection outlives the plugin.
# Timeline: a is upgraded, and its new plugin is killed.  The VM migrates to b, which is
# still old, and back.  a is rolled back while its keeper runs.  At each restart, a write
# hangs in the array until the guest has continued.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
# shellcheck source=tests/lib/vm.sh
. "$LAB_LIB/vm.sh"
# shellcheck source=tests/lib/release.sh
. "$LAB_LIB/release.sh"
[[ -n ${LAB_DIR-} ]] || vm_needed
release_needed
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$LAB_TOP/tests/array/san.sh"

# shellcheck disable=SC2034 # the lab reads them
LAB_HOSTS=(a b) LAB_VHOST=1 VM_HUNG=120 LAB_PARAMETERS=parameters=$LAB_DIR/vm.conf
LAB_LUN_CONFIG+=$'\nprobe_timeout = 5s\nio_timeout = 60s' # a held write causes no failover
old=$RELEASE_TREE/build

has_vm() { [[ $(status plugin-a-vm vhost.queues) == 2 ]]; }

# restart NAME stop|kill BUILD - of a's proxy and plugin
restart() {
    stop_proxy a
    BUILD=$3 start_proxy a
    array rule "name=$1" 'initiator=*:a*' op=write count=1 hold=before >/dev/null
    check "$1: a write hangs" eventually array_holds "$1" 1
    "${2}_plugin" a
    BUILD=$3 start_plugin a
    check "$1: the next plugin has the VM" eventually has_vm
    vm_expect_io 1 60000
    array release "$1" >/dev/null
}

lab_up
echo "vhost-size = ${LAB_REGION}M" >"$LAB_DIR/vm.conf"
BUILD=$old start_hosts
vm_format 1 a
vm_start 1 a

restart upgrade stop "$BUILD"
restart crash kill "$BUILD"
check "QEMU did not have to reconnect" logged plugin-a-vm "is served again"
for host in b a; do
    vm_migrate 1 $host
    vm_expect_io 1 60000
done
restart rollback stop "$old"

vm_end 1 a b
lab_end
