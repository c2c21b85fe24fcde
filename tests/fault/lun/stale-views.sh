#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: kernel-hosts
# The LUN's properties change, and only one of two kernels notices.
#
# Goal: a VM on a loses nothing by a change of route: no flush, no zero, no large
# write, and not its right to write.  status and check name the host and the
# property, and their remedy ends the warning.
# VIEWS="cache limits zeroes protection" chooses the parts.

LAB_BACKEND=kernel LAB_LUN_SIZE=64M
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$(dirname "$0")/../../array/san.sh"
LAB_HOSTS=(a b) LAB_START_MS=60000
LAB_LUN_CONFIG=$'failback_after = 1s\nswitch_limit = 0\nprobe_timeout = 3s\nio_timeout = 10s\nlink_timeout = 8s\nopen_timeout = 20s'

admin() { in_host "$1" "$BUILD/detourctl" --config "$LAB_DIR/$1/detour.conf" "${@:2}"; }
rescan() { in_host "$1" sh -c 'echo 1 | tee /sys/block/sd*/device/rescan' >/dev/null; }
reload() { in_host "$1" sh -c 'dmsetup table mpatha | dmsetup reload mpatha && dmsetup resume mpatha'; }
sees() { [[ $(field "$1" "(.luns[0] // .).lun_status.view.$2") == "$3" ]]; }
map_has() { [[ $(in_host "$1" cat "/sys/block/dm-0/$2") == "$3" ]]; }
reports() { [[ $(admin a "$1" | tr -s ' \n' ' ') == *"$2"* ]]; }
hosts_agree() { admin a status --json | jq -e 'all(.causes[]; .cause != "view")'; }

go_to_b() { ctl a redirect "$LAB_LUN" b && route_is a "redirected b"; }
go_local() { ctl a return "$LAB_LUN" && route_is a local; }
restart_plugin() { stop_plugin a && start_plugin a; }
restart_proxy() { stop_proxy b && start_proxy b; }

# is_durable BYTE STATEMENT - afterwards, block 7 would survive the loss of the cache.
is_durable() {
    [[ $(vm "$2") == ok && $(array durable 56) == "$1"* ]]
}
put() { echo "h.pwrite(b'\\x$1' * 4096, 7 * 4096, ${2-0})"; }
flushes() { array log | grep -Ec ' (35|91)[0-9a-f]{18}'; }

cache() {
    local before
    check "a is redirected" eventually go_to_b
    before=$(flushes)
    is "a LUN without a cache gets no flush" "$(vm "$(put 10); h.flush()") $(flushes)" "ok $before"

    array set cached 1 on >/dev/null
    rescan a
    reload a
    check "status names the host without a cache" eventually reports status '"write through" on b,'
    check "so does check" reports check '"write through" on b,'
    check "a flush through b reaches the array" is_durable 11 "$(put 11); h.flush()"
    check "so does FUA" is_durable 12 "$(put 12 nbd.CMD_FLAG_FUA)"
    check "and a zero with FUA" is_durable 00 "h.zero(4096, 7 * 4096, nbd.CMD_FLAG_FUA)"

    check "a fails back" eventually go_local
    is "it leaves a write in the cache" "$(vm "$(put 13)") $(array durable 56 | cut -c 1-2)" "ok 00"
    check "a is redirected again" eventually go_to_b
    array rule op=35 count=3 sense=2/04/0a >/dev/null
    check "b flushes it, after a transition of the array" is_durable 13 "h.flush()"
    array rule op=35 count=1 sense=3/0c/00 >/dev/null
    is "a failed flush reaches the VM" "$(vm "h.flush()" "h.flush()" | xargs)" "EIO ok"
    array rule op=35 count=1 sense=5/20/00 >/dev/null
    is "so does a refused one" "$(vm "h.flush()" "h.flush()" | xargs)" "EIO ok"

    check "grow rescans all hosts" eventually admin a grow "$LAB_LUN"
    check "the disks of b have a cache" eventually sees plugin-b-vm cache volatile
    VM_HOST=b check "its own VM's flush is sent" is_durable 15 "$(put 15); h.flush()"
    check "its map is still reported" eventually reports status '"write through" on b,'
    reload b
    check "a reload ends the warning" eventually hosts_agree
}

zero_works() {
    [[ $(vm "n = 1 << 20; h.pwrite(b'Z' * n, n); h.zero(n, n); assert h.pread(n, n) == bytes(n)") == ok ]]
}

zeroes() {
    array rule name=same op=same sense=5/20/00 >/dev/null
    check "a is redirected" eventually go_to_b
    check "a zero works although the array refuses WRITE SAME" zero_works
    restart_proxy
    rescan b
    reload b
    VM_HOST=b check "so does a local one" zero_works
    array forget same >/dev/null
}

limits() {
    local failures="dmesg | grep -c 'over max size'"
    in_host b sh -c 'echo 256 | tee /sys/block/sd*/queue/max_sectors_kb' >/dev/null
    check "status names the limit" eventually reports status "on b has a higher max_sectors_kb"
    check "a is redirected" eventually go_to_b
    is "a larger write succeeds, and fails no path" \
        "$(vm "h.pwrite(b'W' * (1 << 20), 0); assert h.pread(1 << 20, 0) == b'W' * (1 << 20)") $(in_host b sh -c "$failures")" "ok 0"
    in_host b sh -c 'echo 256 >/sys/block/dm-0/queue/max_sectors_kb'
    check "the disks' value in the map ends the warning" eventually hosts_agree
    in_host b sh -c 'echo 1048576 | tee /sys/block/sd*/queue/discard_max_bytes' >/dev/null
    check "status names a lower limit for discards" eventually reports status discard_max_bytes
    is "a larger trim fails no path" "$(vm "h.trim(4 << 20, 8 << 20)") $(in_host b sh -c "$failures")" "ok 0"
    in_host b sh -c 'echo 1048576 >/sys/block/dm-0/queue/discard_max_bytes'
    check "the same remedy ends that warning" eventually hosts_agree
    in_host b sh -c 'echo 2048 | tee /sys/class/scsi_disk/*/max_write_same_blocks' >/dev/null
    check "status names a lower limit for zeroes" eventually reports status write_zeroes_max_bytes
    is "a larger zero fails no path" "$(vm "h.zero(4 << 20, 8 << 20)") $(in_host b sh -c "$failures")" "ok 0"
    reload b
    check "a reload ends that warning" eventually hosts_agree
}

# protect_briefly HOST - its kernel keeps the protection.
protect_briefly() {
    array set readonly on >/dev/null
    rescan "$1"
    check "the map of $1 is read-only" eventually map_has "$1" ro 1
    array set readonly off >/dev/null
}

protection() {
    check "a is redirected" eventually go_to_b
    protect_briefly a
    check "status names the protection" eventually reports status "write-protected on a,"
    ctl a return "$LAB_LUN" >/dev/null 2>&1
    is "a does not fail back, and its VM writes" "$(vm "$(put 21)") $(route_of a)" "ok redirected b"
    restart_plugin
    is "so it does after the plugin's restart" "$(vm "$(put 22)")" ok
    check "grow rescans all hosts" admin a grow "$LAB_LUN"
    expect_route a local 60000
    check "that ends the warning" eventually hosts_agree

    check "a is redirected again" eventually go_to_b
    protect_briefly b
    is "it leaves a peer that has become read-only" "$(vm "$(put 23)") $(route_of a)" "ok local"
}

lab_up
array set cached 1 off >/dev/null
for host in a b; do
    rescan $host
    reload $host
    map_has $host queue/write_cache "write through" || lab_failed "$host still sees a cache"
done
start_hosts
for part in ${VIEWS:-cache limits zeroes protection}; do
    "$part"
done
lab_end
