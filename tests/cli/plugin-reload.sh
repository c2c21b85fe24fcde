#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: quick
# A plugin takes a changed detour.conf over under a VM that stays connected, here
# on one host with a file; tests/fault/process/plugin-reload.sh has the SAN.
#
# Needs $BUILD with the plugin, detourctl and tests/tools/vmio.
set -u

cd "$(dirname "$0")/../.." || exit 1
. tests/lib/tap.sh
. tests/lib/sanitizer.sh

dir=$(mktemp -d "${TMPDIR:-/tmp}/reload.XXXXXX") || exit 1
finish() {
    kill "$nbdkit" "$vm" 2>/dev/null
    wait
    rm -rf "$dir"
}
trap finish EXIT
conf=$dir/detour.conf
sed "s,/tmp/detour-try,$dir," deploy/examples/try.conf >"$conf"
truncate -s 16M "$dir/disk"

within() { # MS COMMAND...
    local end=$(($(date +%s%3N) + $1))
    until "${@:2}"; do
        (($(date +%s%3N) < end)) || return 1
        sleep 0.05
    done
}
ctl() { "$BUILD/detourctl" --config "$conf" "$@"; }
digest() { ctl --json status | jq -r '.processes[0].answer.configuration.digest'; }
# vm TAG ORDER... - a request, and its answer
vm() {
    echo "$2 $1 ${*:3}" >&"$orders"
    eventually grep -q "^$1 " "$dir/answers" && sed -n "s/^$1 //p" "$dir/answers"
}
# changed SED-COMMAND - and taken over, or not
changed() {
    cp "$conf" "$dir/before"
    sed -i "$1" "$conf"
    ctl reload disk
}
# refused NAME REGEX SED-COMMAND
refused() {
    check_fails "refused: $1" "$2" changed "$3"
    mv "$dir/before" "$conf"
}

LAB_DIR=$dir sanitizer_wrap
"${LAB_WRAP[@]}" nbdkit --foreground --unix "$dir/vm.nbd" \
    "$BUILD/nbdkit-detour-plugin.so" \
    config="$conf" lun=disk 2>"$dir/log" &
nbdkit=$!
eventually listens $nbdkit "$dir/vm.nbd"
mkfifo "$dir/orders"
exec {orders}<>"$dir/orders"
"$BUILD/tests/tools/vmio" "nbd+unix:///?socket=$dir/vm.nbd" <"$dir/orders" \
    >"$dir/answers" &
vm=$!
eventually grep -q ready "$dir/answers"

is "a VM writes" "$(vm first write 0 A)" ok
before=$(digest)
check "other times are taken over" changed "\$a io_timeout = 4s"
check "and are in force" test "$(digest)" != "$before"
is "the same connection reads" "$(vm second read 0)" "ok A"
is "and writes" "$(vm third write 4096 B)" ok
check "another time" changed 's/^io_timeout = 4s/io_timeout = 5s/'
is "what was written is there" "$(vm fourth read 4096)" "ok B"

before=$(digest)
refused "what VMs hear when they connect" "readonly has changed.*restart" \
    "\$a readonly = yes"
refused "another device" "device was .*/disk: stop its plugins" \
    's,^device = .*,device = /dev/null,'
refused "what only the LUN finds wrong" "local paths are not usable with it" \
    "\$a wwid = naa.600140500000000000000000000000ff"
refused "a LUN that is missing" "lun disk. is missing|section is missing" \
    's/^\[lun disk\]/[lun other]/'
refused "mistakes" "conf:[0-9]+: no such key" 's/^fence/fenze/'
is "nothing has changed by these" "$(digest)" "$before"
is "and the VM goes on" "$(vm fifth read 0)" "ok A"

kill "$nbdkit"
check "it ends as ever" eventually grep -q lost "$dir/answers"
tap_end
