#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: quick; needs: namespaces
# The last day: a LUN is given back, so that hosts without detour can write to it.
#
# Goal: detourctl release says who uses the LUN as long as anybody does, and leaves
# no key and no reservation; a plain initiator is refused before, and writes after.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../lib/lab.sh"
shopt -s extglob
lab_enter "$@"
LAB_HOSTS=(a b c)
lab_up

plain_write() { # by an initiator that knows nothing of detour
    local lun
    lun=$(lun_device 1)
    in_host a timeout 9 qemu-io -f raw -c "write -P 7 0 4k" "${lun/,*([^\/])}"
}
release() { # STATUS REGEX ARGUMENT...
    local status=$1 regex=$2 said
    said=$(in_host a "$BUILD/detourctl" --config "$LAB_DIR/a/detour.conf" \
        release "${@:3}" 2>&1)
    if (($? != status)) || ! grep -Eq -- "$regex" <<<"$said"; then
        echo "$said"
        return 1
    fi
}

for h in a b c; do
    start_proxy $h
    lab_start "health-$h" $h "$BUILD/detour-health" \
        --config "$LAB_DIR/$h/detour.conf"
done
start_plugin a
check "a VM writes" qemu-io -f raw -c "write 0 4k" \
    "nbd+unix:///?socket=$(socket a)"
check "a dry run lists the keys" release 1 "^disk: key de7004d002" disk --dry-run
check "and leaves the reservation" release 1 "^disk: reserved" disk --dry-run
check "while this host uses it" release 1 "a: plugin-disk-vm.sock is running here" disk
stop_plugin a
stop_proxy a
stop_proxy c
check "while another one does, even if it is named" release 1 "^b: its proxy serves" disk b c
# As the kernel does for a killed process whose writes hang in a device; but in a
# namespace it shows only the locks of those who live.
lab_start holder b flock --no-fork "$LAB_RUN/b/disk.lock" sleep 1000
stop_proxy b
# detour-health reads the locks only now and then.  A real one is older than its process's exit.
within 30000 in_host a sh -c "curl -s http://$(address a net1):10811/cluster | grep -q 'has exited'" ||
    lab_failed "the lock is not reported"
check "while one's kernel holds writes of an ended process" \
    release 1 "^b: a process has exited, and its writes" disk b c
lab_kill holder KILL
check "while only a detour-health, which anybody can imitate, says that it is free" \
    release 1 "^c: no proxy there confirms" disk b
stop health-b
stop health-c
# b's proxy no longer has the LUN, as after its removal.
cp "$LAB_DIR/b/detour.conf" "$LAB_DIR/b.conf"
truncate -s 16M "$LAB_DIR/second"
sed -i '/^\[lun/,$d' "$LAB_DIR/b/detour.conf"
printf '[lun second]\ndevice = %s\nfence = drain\n' "$LAB_DIR/second" >>"$LAB_DIR/b/detour.conf"
start_proxy b
lab_start old b "${LAB_WRAP[@]}" nbdkit -f -U "$LAB_RUN/b/old.nbd" "$BUILD/nbdkit-detour-plugin.so" \
    "config=$LAB_DIR/b.conf" lun=disk
eventually test -S "$LAB_RUN/b/plugin-disk-main.sock" || lab_failed "the old plugin does not start"
check "while a proxy reports a plugin" release 1 "^b: a plugin runs there" disk c
stop old
check_fails "until then nobody else can write" "write failed" plain_write
sed -i.pr 's/^fence = pr/fence = drain/' "$LAB_DIR/a/detour.conf"
launch_plugin a
check "another way of fencing waits for it, and says so" eventually \
    logged plugin-a-vm "fence = drain, but .*detourctl release disk"
stop_plugin a
mv "$LAB_DIR/a/detour.conf.pr" "$LAB_DIR/a/detour.conf"
sed 's/^number = 77/number = 78/' "$LAB_DIR/a/detour.conf" >"$LAB_DIR/other.conf"
check "another cluster's keys stay" release 2 "de7004d.* belongs to another cluster" \
    --config "$LAB_DIR/other.conf" disk c
check "given back, c being off" release 0 "no keys and no reservation" disk c
check "a dry run finds nothing" release 0 "^disk: not reserved$" disk --dry-run
check "a plain initiator writes" plain_write
check "there is nothing to give back any more" release 0 "no key" disk c
check "no LUN" release 2 "x: not a LUN of this host" x

lab_end
