#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: root kernel-hosts
# detour-site-test from its package, on three hosts with ssh and dm-multipath.
#
# Goal: it refuses a LUN that is not spare.  It passes while the guests of another LUN see no
# error and no pause.  It fails on a plugin that does not fail over, and on one that loses writes.

# shellcheck source=tests/lib/site.sh
. "$(dirname "$0")/../../lib/site.sh"
site_enter "$@"

# refuses NAME PATTERN [ARGUMENT...]
refuses() {
    local arguments=("${@:3}")
    ((${#arguments[@]} > 0)) || arguments=("$SPARE")
    site_start --yes "${arguments[@]}"
    site_ends "it refuses $1" 2 "$2"
}

# poke OFFSET TEXT - on the spare LUN.
poke() {
    # shellcheck disable=SC2059 # escapes
    printf "$2" | dd "of=$LAB_DIR/$SPARE_FILE" bs=1 "seek=$1" conv=notrunc status=none
}

# with_plugin FUNCTION DEFINITION - a's next plugin has that one in place of the function.
with_plugin() {
    local plugin
    plugin=$(echo "$(server_root a)"/usr/lib/*/nbdkit/plugins/nbdkit-detour-plugin.so)
    # shellcheck disable=SC2046 # words
    $("$LAB_TOP/deploy/compiler") -std=gnu23 -shared -fPIC -Wl,-Bsymbolic,-z,nodelete "-Wl,--wrap=$1" -o "$plugin.new" "-I$LAB_TOP" -D_GNU_SOURCE -xc - -xnone \
        "$BUILD"/{plugin/plugin.o,libplugin.a,liblun.a,libcommon.a} \
        $(pkg-config --libs libmicrohttpd liburing libiscsi blkid libudev jansson libnbd gnutls) <<<"$2" ||
        lab_failed "cannot build a plugin without $1"
    typed a "mv ${plugin#"$(server_root a)"}{.new,}"
}

refusals() {
    refuses "a LUN of detour.conf" 'is the LUN disk of detour.conf' "/dev/mapper/$(server_map a 2)"
    refuses "a single path" 'not a whole multipath device' /dev/sda

    poke $((63 << 20)) x
    refuses "data" "holds data at byte $((63 << 20))"
    is "which stays" "$(tr -d '\0' <"$LAB_DIR/$SPARE_FILE")" x
    poke $((63 << 20)) '\0'

    local spare_on_c
    spare_on_c=/dev/mapper/$(server_map c 1)
    lab_start reader c sh -c "exec sleep 999 <$spare_on_c"
    refuses "a process on another host" 'c: .* is in use by sleep'
    lab_kill reader TERM
    typed c "dmsetup create volume --table '0 8 linear $spare_on_c 0'"
    refuses "a volume on another host" 'c: .* is in use by volume'
    typed c "dmsetup remove --retry volume"

    site_start "$SPARE"
    site_says 'no data or user found'
    site_says 'begin\? \[y/N\]'
    check_fails "a second test is refused meanwhile" 'another site test' server b "detour-site-test --yes /dev/mapper/$(server_map b 1)"
    typed c "sg_persist --no-inquiry --out --register --param-sark=abc /dev/\$(ls /sys/bus/scsi/devices/0:0:0:1/block)"
    site_answer y
    site_ends "it refuses a key that appears while it asks" 2 'has the reservation key 0+abc'
    check "which stays" grep abc <(spare_keys)
    array lose keys >/dev/null

    site_start "$SPARE"
    site_answer n
    site_ends "it obeys a no" 2 'not confirmed'

    typed b "detourctl redirect disk"
    refuses "a cluster with a redirected host" 'b: detourctl status does not pass|a: it carries the I/O of b'
    typed b "detourctl return disk"
    expect_clean "after the refusals"
}

passes() {
    local h changes
    changes=$(route_changes)
    for h in "${GUESTS[@]}"; do load_mark "$h" test; done
    site_start --outage 6 "$SPARE"
    site_answer y
    site_ends "all steps pass" 0 '^verdict: passed'
    diag "$(cat "$LAB_DIR/log/site" "$(server_root a)/root/result")"
    is "the file has six rows of pauses" "$(grep -cE ' s +[0-9.]+ s$' "$(server_root a)/root/result")" 6
    is "and one for each host's other LUN" "$(grep -cE '^[abc] +disk .* local +0$' "$(server_root a)/root/result")" 3
    check "and names the array and the kind of faults" grep -Pzq 'array: DETOUR(.|\n)*faults: simulated' "$(server_root a)/root/result"
    is "the other LUN has not changed its route" "$(route_changes)" "$changes"
    # Python, systemd and the guest share the host's one processor.
    for h in "${GUESTS[@]}"; do expect_stall "$h" test 500; done
    is "it has cleaned up when it exits" "$(traces)" "$PRISTINE"
}

fails() {
    with_plugin route_choose_peer 'int __wrap_route_choose_peer(void) { return -1; }'
    site_start --yes --steps all-paths --outage 6 "$SPARE"
    site_ends "it fails on a plugin that does not fail over" 1 'FAILED: a did not fail over'
    expect_clean "after that failure"

    with_plugin nbd_aio_pwrite '
        #include <libnbd.h>
        typeof(nbd_aio_pwrite) __real_nbd_aio_pwrite;
        int64_t __wrap_nbd_aio_pwrite(struct nbd_handle *h, const void *data, size_t count, uint64_t at,
                                      nbd_completion_callback done, uint32_t flags)
        {
            static _Atomic unsigned writes;
            return ++writes % 10 ? __real_nbd_aio_pwrite(h, data, count, at, done, flags) : nbd_aio_flush(h, done, 0);
        }'
    site_start --yes --steps all-paths --outage 6 "$SPARE"
    site_ends "it fails on a plugin that loses redirected writes" 1 'FAILED: the load on a: WRONG DATA'
    check "the file has the block's history and the logs" grep -Pzq 'faults +\w(.|\n)*log of c' "$(server_root a)/root/result"
    expect_clean "after that failure"
}

site_up
refusals
passes
fails
guests_stop
lab_end
