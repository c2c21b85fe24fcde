#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: namespaces
# The emergency bypass of docs/troubleshooting.md, on iscsi:// or with
# LAB_BACKEND=kernel on dm-multipath.
#
# Goal: all processes of detour are killed under load, the LUN is reserved, and one
# host has no paths.  After the manual's steps, the VMs' data
# is intact on the bare LUN, and an initiator without a key can write.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# Linux registers with APTPL, which tgt refuses.
# shellcheck source=tests/array/san.sh
[[ $LAB_BACKEND != kernel ]] || . "$LAB_TOP/tests/array/san.sh"
LAB_HOSTS=(a b)
lab_up
start_hosts
check "the LUN is reserved" within 30000 none_pending

# steps PROGRAM - the section's command lines for it.
steps() {
    sed -n '/^## Bypass detour/,$p' "$LAB_TOP/docs/troubleshooting.md" |
        grep -Eo "(^ +|\`)$1[^\`]*" | tr -d '`'
}
bare=iscsi://$(address san san1)/$LAB_IQN/1
stranger_writes() { in_host san timeout 60 qemu-io -f raw -c "write 200M 4k" "$bare"; }

load_start a --rate 100
load_start b --rate 100
black_hole a
expect_route a "redirected b" 30000
expect_io a
for name in {plugin-{a,b}-vm,proxy-{a,b}}; do
    lab_signal "$name" KILL
    lab_kill "$name" KILL
done
load_stop a
load_stop b
check_fails "an initiator without detour cannot write" '' stranger_writes

check "step 1: the sockets are removed" \
    in_host b sh -c "$(steps 'rm -f' | sed "s|/run/detour|$LAB_RUN/b|")"
power_off a
if [[ $LAB_BACKEND == kernel ]]; then
    path=$(in_host b sh -c 'ls /sys/block/dm-0/slaves | head -n 1')
    check "step 3: sg_persist and sg_reset" \
        in_host b sh -exc "$(steps sg_ | sed "s/sdX/$path/")"
    check "the multipath device is writable" in_host b dd if=/dev/zero \
        "of=$KERNEL_DEVICE" bs=4k seek=51200 count=8 oflag=direct
    kernel_forward b "$(socket b)"
    lab_start bare b nbdkit -f -U "$(socket b)" file "$KERNEL_DEVICE" cache=none
else
    is "step 3 names the command" "$(steps 'detourctl release')" \
        "detourctl release vmstore h2 h3"
    check "step 3: detourctl release" \
        in_host b "$BUILD/detourctl" --config "$LAB_DIR/b/detour.conf" release disk a
    rm -f "$(socket b)"
    lab_start bare b qemu-nbd -t -e 8 -f raw -k "$(socket b)" "$bare"
fi
check "an initiator without detour can write" stranger_writes
check "the bare LUN is there for the VMs" within 60000 nbdinfo --size "$(uri b)"
for vm in a b; do
    LAB_CHECK_SECONDS=300 check "the data of $vm's VM is intact" load_check $vm b
done
load_start b --rate 100
expect_io b
if load_stop b; then
    pass "and a VM runs on it without an error"
else
    fail "and a VM runs on it without an error" "$(cat "$LAB_DIR/log/load-b")"
fi
lab_end
