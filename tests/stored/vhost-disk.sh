# SPDX-License-Identifier: BSD-3-Clause
# A plugin on host a of the lab that reads a file of /etc/detour/vhost, as its unit does.
# shellcheck shell=bash

stored_partitions() {
    printf '%s\n' 'label: gpt' 'start=8MiB, size=2MiB' 'start=16MiB, size=4MiB' \
        'start=32MiB, size=6MiB, uuid=7a110000-0000-4000-8000-00000000000b' |
        sfdisk --quiet --no-reread --no-tell-kernel "$LAB_DIR/lun1"
}

# stored_serve FILE
stored_serve() {
    rm -f "$(socket a)"
    lab_start plugin-a-vm a "${LAB_WRAP[@]}" nbdkit -f -U "$(socket a)" "$BUILD/nbdkit-detour-plugin.so" \
        client=vm "config=$LAB_DIR/a/detour.conf" "vhost=$LAB_RUN/a/vm.vhost" "parameters=$1"
}

stored_has_disk() { [[ $(status plugin-a-vm vhost.size) == [1-9]* ]]; }

# stored_disk - without the fields that this release does not report.
stored_disk() { status plugin-a-vm | jq -c '.vhost | {offset, size, serial} | del(.[] | nulls)'; }
