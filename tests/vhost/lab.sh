# SPDX-License-Identifier: BSD-3-Clause
# Hosts a and b on the test array, and a scripted VM with a vhost-user disk on a.
# shellcheck shell=bash

# shellcheck source=tests/array/san.sh
. "$LAB_TOP/tests/array/san.sh"

# shellcheck disable=SC2034 # the lab reads them
LAB_HOSTS=(a b) LAB_LUN_CONFIG=$'probe_timeout = 10s\nio_timeout = 10s'
lab_up
socket=$LAB_RUN/a/vm.vhost
plugin=(nbdkit -f -U "$LAB_RUN/a/vm.nbd" "$BUILD/nbdkit-detour-plugin.so" client=vm
    "config=$LAB_DIR/a/detour.conf" "vhost=$socket" "parameters=$LAB_DIR/vm.conf")

# serve LINE... - of the VM's file
serve() {
    printf '%s\n' "# a comment" "" "lun = $LAB_LUN" "$@" >"$LAB_DIR/vm.conf"
    rm -f "$LAB_RUN/a/vm.nbd"
    lab_start plugin-a-vm a "${LAB_WRAP[@]}" "${plugin[@]}"
}
refused() {
    printf '%b\n' "lun = $LAB_LUN" "$@" >"$LAB_DIR/vm.conf"
    rm -f "$LAB_RUN/a/vm.nbd"
    in_host a timeout 20 "${LAB_WRAP[@]}" "${plugin[@]}" ${WITH:+"$WITH"} 2>&1
}
guest() {
    python3 "$LAB_TOP/tests/cli/vhost-client.py" "$socket" "$LAB_RUN/array" "$1"
}
# A guest in the background says tell("now"), and waits for go_on.
start_guest() {
    guest "$1" >"$LAB_DIR/log/guest" 2>&1 &
    guest=$!
    within 30000 test -e "$LAB_RUN/a/now" || lab_failed "the guest is stuck"
}
go_on() {
    rm "$LAB_RUN/a/now"
    wait "$guest"
    is "$1" "$?$(<"$LAB_DIR/log/guest")" 0
}
vhost_is() {
    [[ $(field plugin-a-vm ".vhost.$1") == "$2" ]]
}
uuid=7a110000-0000-4000-8000-00000000000b
# table START... - partitions of 2 MiB; the last one has the UUID
table() {
    { echo -n 'label: gpt' && printf '\nstart=%sMiB, size=2MiB' "$@" && echo ", uuid=$uuid"; } |
        sfdisk --quiet --no-reread --no-tell-kernel "$LAB_DIR/lun1"
}

start_proxy a
start_proxy b
start_plugin b

restart_keeper() {
    lab_kill keeper-a-vm KILL
    check "the plugin notices that its keeper has died" eventually vhost_is keeper false
    start_keeper a
    check "and finds the next one" eventually vhost_is keeper true
}
