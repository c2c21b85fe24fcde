# SPDX-License-Identifier: BSD-3-Clause
# Which driver provides /dev/detour/NAME, and what status reports about it.
# shellcheck shell=bash disable=SC2034 # what the lab's words read
#
# Goal: driver = auto selects ublk from Linux 6.16 on, unless the plugin has a
# filter.  Disconnecting /dev/nbd0 does no harm.  A device that is disconnected
# while in use is reported, and comes back when its user has closed it.

# shellcheck source=tests/lab/inside/guest.sh
. "$(dirname "$0")/guest.sh"
lab_enter "$@"
# shellcheck source=tests/lab/inside/disk.sh
. "$(dirname "$0")/disk.sh"
LAB_LUN=vmstore
RECORD=$LAB_RUN/a/device-vmstore.json

# configured LINE [OPTION...] - starts detour-device with this line in [lun].
configured() {
    LAB_LUN_CONFIG=$1 host_config a
    lab_start device-vmstore a "$DEVICE_PROGRAM" --socket "$(socket a)" \
        --config "$LAB_DIR/a/detour.conf" "${@:2}" vmstore
}

recorded() {
    grep -q "\"$1\": \"$2\"" "$RECORD"
}

serves_by() {
    LAB_DRIVER=$1 device_is "$DEVICE" && recorded driver "$1" && recorded state serving
}

writes() {
    dd if=/dev/zero bs=4k count=1 conv=fsync >&7 2>/dev/null
}

stop_device() {
    udevadm settle # a device that is being probed is in use
    lab_kill device-vmstore TERM
    within 10000 test ! -e "$DEVICE" || lab_failed "the device stays"
}

trap device_leave EXIT
own_disk /dev/vda
load_modules nbd
[[ ! -e /modules/order.ublk ]] || load_modules ublk
cp /lab/udev/*.rules /lib/udev/rules.d/ && udevadm control --reload
kernel_is_at_least 6.16 && best=ublk || best=nbd

configured "driver = nbd"
check "driver = nbd selects nbd" within 20000 serves_by nbd
exec 7<>"$DEVICE"
nbd-client -d /dev/nbd0 >/dev/null 2>&1
check "a script that disconnects /dev/nbd0 does no harm" writes
nbd-client -d "$(readlink -f "$DEVICE")"
check "a disconnected device is reported" within 10000 recorded state disconnected
exec 7<&-
check "it comes back when its user has closed it" within 20000 serves_by nbd
stop_device
check "a removed device has no record" test ! -e "$RECORD"

configured "driver = nbd"
within 20000 serves_by nbd || lab_failed "no device"
lab_kill device-vmstore KILL
rm "$RECORD"
configured ""
check "an existing device keeps its driver" within 20000 serves_by nbd
stop_device

configured ""
check "the default selects $best" within 20000 serves_by "$best"
stop_device
[[ -e /dev/ublk-control ]] || { lab_end; exit; }

configured "driver = ublk" --driver nbd
check "--driver overrides the key" within 20000 serves_by nbd
stop_device

# nbdkit listens first, and then forks into the background.
stop_plugin a
rm -f "$(socket a)"
nbdkit -U "$(socket a)" -P /run/lab/pid "$BUILD/nbdkit-detour-plugin.so" \
    lun="$LAB_LUN" config="$LAB_DIR/a/detour.conf" client=vm
configured "driver = ublk"
check "ublk works with an nbdkit that forks" within 20000 serves_by ublk
exec 7<>"$DEVICE"
check "and takes a write" writes
"$DEVICE_PROGRAM" --end vmstore 2>/dev/null 7<&-
check "a removed ublk device that is in use is reported" \
    within 10000 recorded state disconnected
exec 7<&-
check "until its user has closed it" within 20000 serves_by ublk
stop_device
kill "$(</run/lab/pid)"
within 10000 test ! -e "/proc/$(</run/lab/pid)"

start_plugin a vm --filter=noextents
configured "driver = auto"
check "driver = auto selects nbd for a plugin with a filter" within 20000 serves_by nbd
stop_device
lab_end
