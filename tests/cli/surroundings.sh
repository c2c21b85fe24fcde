#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: quick; needs: namespaces
# What a host may have around detour's programs.
#
# Goal: a group of hundreds of members reads the state; names as long as the
# manual allows serve; nobody waits for whoever reads the log; a plugin that goes
# into the background tells syslog.
# Timeline: 0 both paths of a are cut; <= 5 s it is redirected, or queueing.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../lib/lab.sh"

LAB_LUN=$(printf 'lun-%059d' 1) # 63 characters, like the client's
client=$(printf 'client-%056d' 1)
lab_enter "$@"
LAB_HOSTS=(a b)
lab_up

# ---- a large group, in this namespace alone ---------------------------------
{
    cat /etc/group
    echo "students:x:7776:$(seq -s, -f 'firstname.lastname%g' 300)"
    echo "readers:x:7777:"
} >"$LAB_DIR/group"
mount --bind "$LAB_DIR/group" /etc/group
printf '\n[health]\ngroup = readers\n' >>"$LAB_DIR/b/detour.conf"
start_proxy b
# In a namespace of a user's there is nobody but himself.
if chgrp readers "$LAB_DIR/group" 2>/dev/null; then
    is "a group behind a large one may read" \
        "$(stat -c %g "$(control_socket proxy-b)")" 7777
fi

# ---- a log that nobody reads -------------------------------------------------
mkfifo "$LAB_DIR/log/plugin-a-vm"
exec {reader}<>"$LAB_DIR/log/plugin-a-vm" # open, and nobody reads
lab_start plugin-a-vm a "${LAB_WRAP[@]}" nbdkit -f -U "$LAB_RUN/a.nbd" \
    "$BUILD/nbdkit-detour-plugin.so" \
    lun="$LAB_LUN" config="$LAB_DIR/a/detour.conf" client="$client"
long=$LAB_RUN/a/plugin-$LAB_LUN-$client.sock
check "a plugin with long names can be asked" eventually test -S "$long"
asked() {
    "$BUILD/detourctl" --config "$LAB_DIR/a/detour.conf" --json status |
        jq -e ".processes[] | select(.answer.client == \"$client\") |
            .answer.$1" >/dev/null
}
check "detourctl reads its state" eventually asked 'route.phase == "local"'
check "b stands by for it" eventually asked 'peers[0].state == "ready"'
timeout 2 dd if=/dev/zero of="$LAB_DIR/log/plugin-a-vm" bs=4k status=none # until it is full
black_hole a
check "a write is answered though nobody reads the log" \
    timeout 9 qemu-io -f raw "nbd+unix:///?socket=$LAB_RUN/a.nbd" -c "write 0 4k"
heal_paths a
cat <&"$reader" >/dev/null & # nbdkit itself does wait for the reader
LAB_PID[reader]=$!
stop_plugin a
exec {reader}<&-
rm "$LAB_DIR/log/plugin-a-vm"

# ---- in the background -------------------------------------------------------
dev=$LAB_RUN/dev # a /dev of our own, for its log
mkdir "$dev" && mount -t tmpfs -o mode=755 dev "$dev"
for n in null zero full random urandom; do
    touch "$dev/$n" && mount --bind "/dev/$n" "$dev/$n"
done
mount --move "$dev" /dev
python3 -uc '
import socket
s = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
s.bind("/dev/log")
while True: print(s.recv(9999).decode())' >"$LAB_DIR/log/syslog" &
LAB_PID[syslog]=$!
eventually test -S /dev/log
in_host a "${LAB_WRAP[@]}" nbdkit -U "$LAB_RUN/daemon.nbd" -P "$LAB_DIR/pid" \
    "$BUILD/nbdkit-detour-plugin.so" lun="$LAB_LUN" \
    config="$LAB_DIR/a/detour.conf" client=vm 2>"$LAB_DIR/log/stderr"
told() { grep -q "^<30>nbdkit: detour: info: lun .*$1" "$LAB_DIR/log/syslog"; }
check "from the background it tells syslog" eventually told 'route .* -> local'
kill "$(<"$LAB_DIR/pid")"
eventually test ! -e "/proc/$(<"$LAB_DIR/pid")"

lab_end
