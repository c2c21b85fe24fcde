#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: quick; needs: namespaces
# The plugin refuses nbdkit's partition filter on a LUN with 4096-byte blocks, and
# detourctl check reports it.  The offset filter writes to the right place.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../lib/lab.sh"
lab_enter "$@"
LAB_HOSTS=(a)
# shellcheck disable=SC2034 # the lab reads it
LAB_LUN_CONFIG="hosts = a"
lab_up
truncate -s 256M "$LAB_DIR/lun2"
tgt --op new --mode logicalunit --tid 1 --lun 2 --blocksize 4096 \
    -b "$LAB_DIR/lun2" || lab_failed "no LUN with 4096-byte blocks"

# serve LUN-NUMBER NBDKIT-ARGUMENT... - replaces the plugin.
serve() {
    stop_plugin a
    rm -rf "$LAB_DIR/a/state" "$(socket a)"
    LAB_DEVICE[a]=$(lun_device "$1")
    host_config a
    lab_start plugin-a-vm a "${LAB_WRAP[@]}" nbdkit -f -U "$(socket a)" \
        "$BUILD/nbdkit-detour-plugin.so" lun="$LAB_LUN" client=vm \
        config="$LAB_DIR/a/detour.conf" "${@:2}"
    eventually route_is a local || lab_failed "the plugin does not start"
}

findings() {
    in_host a "$BUILD/detourctl" --config "$LAB_DIR/a/detour.conf" --json check |
        jq '[.findings[] | select(.level == "problem" and
            (.text | test("partition filter")))] | length'
}

# mbr FILE - partition 2 begins at sector 4096, whatever a sector's size is.
mbr() {
    printf '\x83\0\0\0\0\x10\0\0\0\x10\0\0' | dd of="$1" bs=1 seek=466 conv=notrunc status=none
    printf '\x55\xaa' | dd of="$1" bs=1 seek=510 conv=notrunc status=none
}

vm_writes() {
    qemu-io -f raw -c 'write -P 7 0 4k' "$(uri a)" >/dev/null 2>&1 && echo served || echo refused
}

mbr "$LAB_DIR/lun1"
mbr "$LAB_DIR/lun2"
partition=(--filter=partition --filter=noextents --filter=blocksize partition=2)
serve 1 "${partition[@]}" minblock=512
is "the partition filter is accepted on 512-byte blocks" "$(findings)" 0
is "and its VM is served" "$(vm_writes)" served
serve 2 "${partition[@]}" minblock=4096
is "it is a problem on 4096-byte blocks" "$(findings)" 1
is "and its VM is refused" "$(vm_writes)" refused
check "with the reason" eventually logged plugin-a-vm 'the LUN has 4096-byte blocks'
serve 2 --filter=offset offset=128M range=64M
is "the offset filter is accepted there" "$(findings)" 0
check "a VM writes its first block" qemu-io -f raw -c 'write -P 7 0 4k' "$(uri a)"
check "which lands at the offset" \
    qemu-io -f raw -c 'read -P 7 128M 4k' "$LAB_DIR/lun2"
lab_end
