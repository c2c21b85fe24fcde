#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: quick
# The plugin on a LUN that only one host has, and clients that ask for what they
# were not offered: it goes on serving.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../lib/lab.sh"
lab_enter_loopback

# ask HOST STATEMENT - what its plugin says: "ok", or an error's name.
ask() {
    nbd_python '
import errno, sys, nbd
h = nbd.NBD()
h.set_strict_mode(0)
h.connect_uri(sys.argv[1])
try:
    exec(sys.argv[2])
    print("ok")
except nbd.Error as e:
    print(errno.errorcode[e.errnum])' "$(uri "$1")" "$2"
}

# shellcheck disable=SC2034 # the lab reads it
LAB_LUN_CONFIG="hosts = a"
lab_up
start_plugin a
eventually route_is a local
is "a LUN without a peer is served" "$(nbdinfo --size "$(uri a)")" 268435456

is "a zero that must be fast is refused" \
    "$(ask a 'h.zero(4096, 0, nbd.CMD_FLAG_FAST_ZERO)')" ENOTSUP
is "any other is not" "$(ask a 'h.zero(4096, 0)')" ok
is "nor is a read of more than is told as the most" \
    "$(ask a 'h.pread(33 << 20, 0)')" ok

lines() { wc -l <"$LAB_DIR/log/plugin-a-vm"; }
before=$(lines)
is "each of many bad requests is refused" "$(ask a '
for i in range(2000):
    try: h.pwrite(b"x", 0)
    except nbd.Error: continue
    raise Exception("served")')" ok
check "and few of them are in the log" test $(($(lines) - before)) -lt 60

# look CLIENT - what nbdkit --run says of the LUN; it must end.
look() {
    # shellcheck disable=SC2016 # for nbdkit
    timeout 20 "${LAB_WRAP[@]}" nbdkit -U - --run 'qemu-img info $uri' \
        "$BUILD/nbdkit-detour-plugin.so" lun="$LAB_LUN" client="$1" \
        config="$LAB_DIR/a/detour.conf" 2>&1
}
check_fails "a look under a name that is taken ends" "another process serves" \
    look vm
check "one under another name is taken" look other
check "and leaves no control socket" \
    eventually test ! -e "$LAB_RUN/a/plugin-$LAB_LUN-other.sock"
stop_plugin a

# nbdkit's own filters in front of the plugin
filters="--filter=partition --filter=noextents --filter=blocksize"
printf 'label: gpt\nstart=2048,size=2048\n' | sfdisk -q "$(lun_device 1)"
# shellcheck disable=SC2086 # words
lab_start part a "${LAB_WRAP[@]}" nbdkit -f -U "$(socket a part)" $filters \
    "$BUILD/nbdkit-detour-plugin.so" lun="$LAB_LUN" client=part \
    config="$LAB_DIR/a/detour.conf" partition=1 minblock=512
eventually listens "${LAB_PID[part]}" "$(socket a part)"
check "a partition's block status is told" nbdinfo --map "$(uri a part)"
check "and it is served still" nbdinfo --size "$(uri a part)"

sed -i 's/^fence = .*/fence = pr/' "$LAB_DIR/a/detour.conf"
launch_plugin a
told() {
    "$BUILD/detourctl" --config "$LAB_DIR/a/detour.conf" status | head -1 | grep "$1"
}
check "a LUN that cannot be reserved is told of, with what to do" \
    eventually told "Only if it has no reservations, set fence = drain on all hosts"
lab_end
