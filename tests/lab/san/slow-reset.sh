# SPDX-License-Identifier: BSD-3-Clause
# A host falls silent in the middle of a write, for which the LUN RESET of its
# fence has to wait at the array.
# shellcheck shell=bash disable=SC2034 # what the lab reads
#
# Goal: the other hosts' VMs go on, for as long as open-iscsi waits for the reset.
# With the settings of docs/san.md it takes seconds, long writes of healthy
# hosts hold no reset up, and `detourctl check' is content.  Hosts can fence, and
# release the LUN, although their keys are of sessions before their last login.
#
# Timeline, with the settings that LIO and Debian come with, and with those of
# docs/san.md: b and c are under load; a writes 64 KiB, of which the array
# gets the beginning and then nothing more; a is fenced and its write answered;
# a is healed.  Last, b resets a LUN again and again while b and c write to it.

PAUSE=2000 # ms, of a healthy host; LAB_SLACK is the machine's
PATIENCE=25000 # ms; less than Debian's lu_reset_timeout
RESETS=60
rows=()

# complaints - the settings that detourctl names on a.
complaints() {
    in_host a detourctl --config "$LAB_DIR/a/detour.conf" check |
        sed -n 's/^warning: .* \(.*\) of a session with LIO.*/\1/p' | xargs
}

# block HOST VERB - 64 KiB of "H", at a place of this round's own.
block() {
    timeout 200 qemu-io -f raw -c "$2 -P 72 $((64 + ${#rows[@]}))M 64k" \
        "$(uri "$1")"
}

# torn_write SETTINGS WHAT-LIO-LOGS MOST-MS COMPLAINTS
torn_write() {
    local h t0 waited
    must "$1: all log in" san_settings "$1"
    start_hosts
    must "$1: all serve" san_calm
    is "$1: what detourctl check names" "$(complaints)" "$4"
    for h in b c; do
        load_start "$h" --rate 20 --depth 4
        load_mark "$h" torn
    done
    machine_sh san "dmesg -c >/dev/null; array tear $(address a san1)"
    t0=$(now_ms)
    lab_start torn - block a write
    within $PATIENCE gone torn
    for h in b c; do
        load_mark "$h" late
        at_most "$1: the slowest request of $h meanwhile" \
            "$(load_value "$h" torn slowest_ms)" $((PAUSE * ${LAB_SLACK:-4}))
    done
    wait "${LAB_PID[torn]}"
    is "$1: the write of a is answered" $? 0
    waited=$(($(now_ms) - t0))
    check "$1: only after LIO has given the session up" machine_sh san "dmesg | grep '$2'"
    at_most "$1: its wait" "$waited" "$3"
    heal_everything
    check "$1: all is as before" san_calm
    check "$1: c reads what a wrote" block c read
    expect_no_error b
    expect_no_error c
    rows+=("$1 $waited $(load_value b total slowest_ms) \
        $(load_value c total slowest_ms)")
    story_stop
}

# resets - of LUN 1, down a path of b; fails with the first one that does.  The
# consoles omit what Linux logs about a reset that times out.
resets() {
    local began_ms
    began_ms=$(now_ms)
    machine_sh b "(set -e /sys/class/scsi_disk/*:1/device/block/*;
        for i in \$(seq $RESETS); do
            printf '%s ' \$i; sg_reset --device --no-escalate /dev/\${1##*/}; sleep 0.1; done)" &&
        return
    echo "after $(($(now_ms) - began_ms)) ms"
    machine_sh b "dmesg | tail"
    machine_sh san "dmesg | tail"
    return 1
}

story_up
torn_write default NOPIN 90000 "immediate_data fast_abort"
torn_write recommended "DataOut timeout\|NOPIN" 15000 ""

for h in b c; do
    lab_start "writer-$h" "$h" sh -c "trap exit TERM; while :; do \
        dd if=/dev/zero of=${SAN_DEVICE}1 bs=1M count=8 oflag=direct; done"
done
check "$RESETS resets amid long writes are answered" resets
for h in b c; do
    check "$h did write" logged "writer-$h" '^8.0 records out'
    lab_kill "writer-$h" TERM
done

must "all log in anew" san_settings recommended
check "a releases the LUN" \
    in_host a detourctl --config "$LAB_DIR/a/detour.conf" release disk b c
is "no key is left" "$(machine_sh san "array keys && echo none")" none

print_rows() {
    echo "| settings | slowest request on the silent host, s | on the others, s |"
    echo "|---|---|---|"
    printf '%s\n' "${rows[@]}" | awk '{
        printf "| %s | %.1f | %.1f |\n", $1, $2 / 1000, ($3 > $4 ? $3 : $4) / 1000
    }'
}
print_rows | sed 's/^/# /'
story_table slow-reset print_rows
story_end
