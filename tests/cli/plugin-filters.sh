#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: sfdisk qemu-io
# nbdkit's filters on the plugin, and the unaligned requests that they send.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../lib/lab.sh"
lab_enter_loopback
LAB_LUN_SIZE=$(((32 << 20) + 100)) # the last block is incomplete
lab_up
LUN=$(lun_device 1)

# client STATEMENTS - Python, in which h is a's disk and lun the LUN's bytes.
client() {
    nbd_python '
import sys, nbd
h = nbd.NBD()
h.set_strict_mode(0)
h.add_meta_context("base:allocation")
h.connect_uri(sys.argv[1])
lun = open(sys.argv[2], "rb").read() + bytes(512)
exec(sys.argv[3])' "$(uri a)" "$LUN" "$1"
}

# serve PARAMETER FILTER... - replaces a's plugin.
serve() {
    local filters=("${@:2}")
    stop_plugin a
    LAB_PARAMETERS=$1 start_plugin a vm "${filters[@]/#/--filter=}"
}

unaligned_reads='
size = h.get_size()
for count, at in (1, 0), (128, 1024), (2, 511), (512, 1), (70000, 4095), (1, size - 1), (size - 2, 1):
    assert h.pread(count, at) == lun[at:at + count], (count, at)'
unaligned_status='
seen = []
h.block_status(1000, 100, lambda context, at, entries, error: seen.extend(entries))
assert seen[0] >= 1000 and seen[1] == 0, seen'

dd if=/dev/urandom of="$LUN" bs=1M count=32 conv=notrunc status=none
start_hosts
check "unaligned reads return the LUN's bytes" client "$unaligned_reads"
check "an unaligned block status is answered" client "$unaligned_status"
ctl a redirect "$LAB_LUN" >/dev/null
expect_route a 'redirected *'
check "so do the reads through a peer" client "$unaligned_reads"
check "and the block status" client "$unaligned_status"
check "the route has lasted" route_is a 'redirected *'
ctl a return "$LAB_LUN" >/dev/null

before=$(cksum <"$LUN")
check_fails "an unaligned write is refused" EINVAL client 'h.pwrite(b"x" * 512, 1)'
check_fails "so is an unaligned zero" EINVAL client 'h.zero(100, 512)'
is "neither has changed the LUN" "$(cksum <"$LUN")" "$before"
is "the log names the blocksize filter for both" "$(grep -c -- --filter=blocksize "$LAB_DIR/log/plugin-a-vm")" 2

serve minblock=512 blocksize
check "with that filter, the write changes only its own bytes" client '
h.pwrite(b"x" * 512, 1)
assert h.pread(1024, 0) == lun[:1] + b"x" * 512 + lun[513:1024]'

printf 'label: gpt\nstart=2048,size=8192\n' | sfdisk -q "$LUN"
serve partition=1 partition
check "the partition filter serves a partition of a GPT" client '
assert h.get_size() == 8192 * 512
h.pwrite(b"p" * 512, 0, nbd.CMD_FLAG_FUA)
assert open(sys.argv[2], "rb").read()[2048 * 512:][:512] == b"p" * 512'

if nbdkit --filter=luks null --dump-plugin >/dev/null 2>&1; then
    secret=(--object "secret,id=s,data=word")
    stop_plugin a
    # QEMU times its key derivation, and gives up if it sees no CPU time pass.
    eventually qemu-img create -q -f luks "${secret[@]}" -o key-secret=s,iter-time=10 "$LAB_DIR/luks" 16M
    dd if="$LAB_DIR/luks" of="$LUN" conv=notrunc status=none
    serve passphrase=word luks
    check "the luks filter takes a write" client 'h.pwrite(b"\7" * 4096, 8192, nbd.CMD_FLAG_FUA)'
    check "which QEMU decrypts from the LUN" qemu-io -r "${secret[@]}" -c 'read -P 7 8k 4k' \
        --image-opts "driver=luks,key-secret=s,file.filename=$LUN,file.locking=off"
else
    pass "the luks filter # SKIP this nbdkit has none"
fi
lab_end
