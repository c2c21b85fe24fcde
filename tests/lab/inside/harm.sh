# SPDX-License-Identifier: BSD-3-Clause
# A small make harm on dm-multipath: two loaded hosts with default timers, and the
# same load on a bare multipath device of another LUN as the control.
# shellcheck shell=bash
#
# Goal: under two overlapping faults no request fails, no stall exceeds twice the
# control's plus 2 s, a fault of a costs b at most 1.5 s, and the routes settle.
# Each seed takes about 45 s of the guest's time.  It needs a guest of its own,
# since it builds the SAN on dm-delay.

# shellcheck source=tests/lab/inside/guest.sh
. "$(dirname "$0")/guest.sh"
lab_enter "$@"

LAB_LUN_CONFIG=
CONTROL_SERIAL=5a5a000200000000000000002
CONTROL_MAP=/dev/mapper/b-36001405$CONTROL_SERIAL
SECTORS=$((LUN_MIB * 2048))

# backstore N SERIAL - LUN N lies on the device-mapper device arrayN.
backstore() {
    local b=$TARGET/core/iblock_0/lun$1
    truncate -s "${LUN_MIB}M" "/san/lun$1" && losetup "/dev/loop$1" "/san/lun$1" &&
        dmsetup create "array$1" --table "0 $SECTORS linear /dev/loop$1 0" &&
        within 5000 test -b "/dev/mapper/array$1" && mkdir -p "$b" &&
        echo "udev_path=/dev/mapper/array$1" >"$b/control" &&
        echo "$2" >"$b/wwn/vpd_unit_serial" && echo 1 >"$b/enable"
}

lun_make() {
    load_modules harm
    backstore 1 "$LUN_SERIAL" && backstore 2 "$CONTROL_SERIAL"
}

# export_lun HOST PATH LUN-NUMBER BACKSTORE
export_lun() {
    local lun
    lun=$(tpg "$1" "$2")/lun/lun_$3
    mkdir -p "$lun" && ln -s "$TARGET/core/iblock_0/$4" "$lun/$4"
}

# The control is on b's paths: it has the array's faults, and none of a's.
path_export() {
    export_lun "$1" "$2" 0 lun1 && { [[ $1 != b ]] || export_lun "$1" "$2" 2 lun2; }
}

keys() {
    sed -n 's/.* Key: \(0x[0-9a-f]*\) .*/\1/p' \
        "$TARGET/core/iblock_0/lun1/pr/res_pr_registered_i_pts"
}

# ---- faults: NAME begins one, heal takes all away ----------------------------

array_delay() {
    local n
    for n in 1 2; do
        dmsetup reload "array$n" --table "0 $SECTORS delay /dev/loop$n 0 $1" &&
            dmsetup resume "array$n"
    done
}

latency() { array_delay $((100 << RANDOM % 6)); } # 100 ms to 3.2 s
lost_port() { cut_path a 1 && cut_path b 1; }
lost_paths() { cut_paths a; }
lost_keys() { keys_clear; }
pause() {
    dmsetup suspend array1 array2 && nap $((2000 + RANDOM % 4000)) &&
        dmsetup resume array1 array2
}
FAULTS=(latency lost_port lost_paths lost_keys pause)

heal() {
    array_delay 0
    heal_everything
}

changes() {
    echo $(($(value plugin-a-vm route.changes) + $(value plugin-b-vm route.changes)))
}

# stall HOST WINDOW - the guest's clock counts instructions, so the machine's own
# pauses need not be subtracted.
stall() {
    load_value "$1" "$2" stall_ms
}

mark_all() {
    local who
    for who in a b c; do
        load_mark "$who" "$1"
    done
}

run_seed() {
    local first second name control limit before
    RANDOM=$1
    first=$((RANDOM % ${#FAULTS[@]}))
    second=${FAULTS[(first + 1 + RANDOM % (${#FAULTS[@]} - 1)) % ${#FAULTS[@]}]}
    first=${FAULTS[first]}
    name="seed $1 ($first, $second)"
    mark_all "seed$1"
    { "$first" && nap 1000 && "$second"; } >/dev/null || lab_failed "$name"
    nap 15000
    before=$(changes)
    nap 10000
    is "$name: the routes have settled" "$(changes)" "$before"
    mark_all "healed$1"
    control=$(stall c "seed$1")
    [[ $name != *pause* ]] ||
        check "$name: the control feels the pause" test "$control" -ge 1900
    check "$name: the control completes requests" \
        test "$(load_value c "seed$1" ops)" -gt 0
    limit=$((2 * control + 2000))
    at_most "$name: stall of a beside the control's $control ms" \
        "$(stall a "seed$1")" "$limit"
    [[ $name != *lost_paths* || $name == *lost_keys* ]] || limit=$((control + 1500))
    at_most "$name: stall of b" "$(stall b "seed$1")" "$limit"
    heal
    expect_route a local 90000
    expect_route b local 90000
}

lab_up
start_hosts
within 20000 test -b "$CONTROL_MAP" || lab_failed "no multipath device for the control"
# c runs no detour here: its name is lent to the control.
mkdir -p "$LAB_RUN/c"
lab_start control c nbdkit -f -U "$(socket c)" file "$CONTROL_MAP" cache=none
within 5000 test -S "$(socket c)" || lab_failed "the control does not start"
for who in a b c; do
    load_start "$who" --rate 25 --depth 2
done
for seed in $HARM_SEEDS; do
    run_seed "$seed"
done
load_stop c
is "the control has no error" "$?" 0
expect_no_error a
expect_no_error b
lab_end
