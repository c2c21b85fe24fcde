# SPDX-License-Identifier: BSD-3-Clause
# One host's registration on a kernel device harms no other host, nor itself.
# shellcheck shell=bash disable=SC2034 # what the lab's words read
#
# Goal: a path of a serving peer that returns without its key gets nobody fenced.
# A second [lun] on a volume of the same LUN does not take the first one's key.
# Timeline: b serves a under load; b's path 2 is removed and added, three times.
# Then a starts plugins for two logical volumes.

# shellcheck source=tests/lab/inside/guest.sh
. "$(dirname "$0")/guest.sh"
lab_enter "$@"

LAB_HOSTS=(a b c)
lab_up
start_hosts
load_start a --rate 100 --depth 8

served_by_b() {
    post plugin-a-vm /redirect '{"peer":"b"}' && route_is a "redirected b"
}

for round in 1 2 3; do
    within 10000 served_by_b || lab_failed "b does not serve a"
    path_withdraw b 2
    within 10000 dm_active b 1 || lab_failed "b keeps its path"
    path_export b 2
    check "round $round: b's path is back" within 20000 dm_active b 2
    expect_registered b 2 10000
    expect_io a 5000
done
is "nobody was fenced" "$(cat "$LAB_DIR"/log/p* | grep -c 'is fenced, in')" 0
expect_no_error a
for h in a b c; do
    stop_plugin $h
    stop_proxy $h
done

sed -i '/^\[lun /,$d' "$LAB_DIR/a/detour.conf"
for n in 1 2; do
    dmsetup create vg-vm$n --uuid LVM-vm$n \
        --table "0 65536 linear $(host_device a) $((n * 65536))"
    within 5000 test -b /dev/mapper/vg-vm$n || lab_failed "no volume"
    printf '[lun vm%s]\ndevice = /dev/mapper/vg-vm%s\n' $n $n >>"$LAB_DIR/a/detour.conf"
done
LAB_LUN=vm1
start_plugin a one
check "the first volume is served" within 20000 route_is a local one
key=$(key_of a one)
LAB_LUN=vm2 start_plugin a two
check "the second one is refused" within 10000 logged plugin-a-two 'same LUN as \[lun vm1\]'
nap 2000
is "the first one keeps its key" "$(key_of a one)" "$key"
check_fails "check names both" '^problem: vm2: .*same LUN as vm1' \
    "$BUILD/detourctl" --config "$LAB_DIR/a/detour.conf" check
stop_plugin a one
stop_plugin a two
within 5000 dmsetup remove vg-vm1
within 5000 dmsetup remove vg-vm2
lab_end
