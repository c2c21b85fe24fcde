# SPDX-License-Identifier: BSD-3-Clause
# A made-up host for detourctl --sysroot: /dev, /sys and /proc are files, and the
# real multipath and lvm read its /etc.
# shellcheck shell=bash

TOP=$(realpath "$(dirname "${BASH_SOURCE[0]}")/../..")
BUILD=$(realpath "${BUILD:-$TOP/build}")
PATH=$PATH:/usr/sbin:/sbin
WWID=3600a098038303634722b4d59646c4436
PV_UUID=Qm3xTe-0aZk-7Hc1-pLw9-Ud2s-Vb8n-Ry5fGj
# shellcheck source=tests/lib/tap.sh
. "$TOP/tests/lib/tap.sh"

# sysroot_enter ARGUMENTS... - returns in namespaces of its own, as host h1, with
# an empty directory DIR.
sysroot_enter() {
    if [[ ! ${SYSROOT_INSIDE-} ]]; then
        SYSROOT_INSIDE=1 exec unshare --mount --net --uts bash "$0" "$@"
    fi
    hostname h1
    DIR=$(mktemp -d "${TMPDIR:-/tmp}/sysroot.XXXXXX") || exit 1
    trap 'rm -rf "$DIR"' EXIT
    ROOT=$DIR/root
}

# put PATH TEXT - a file below the root; TEXT has the escapes of printf %b.
put() {
    mkdir -p "$ROOT${1%/*}"
    printf '%b\n' "$2" >"$ROOT$1"
}

# link PATH NAME - a link of udev's to the device NAME.
link() {
    mkdir -p "$ROOT${1%/*}"
    ln -sfr "$ROOT/dev/$2" "$ROOT$1"
}

# mapped NAME ALIAS UUID BELOW - a device-mapper device on the device BELOW.
mapped() {
    put "/dev/$1" data
    put "/sys/class/block/$1/dev" "253:${1#dm-}"
    put "/sys/class/block/$1/dm/name" "$2"
    put "/sys/class/block/$1/dm/uuid" "$3"
    put "/sys/class/block/$1/slaves/$4" ""
    put "/sys/class/block/$4/holders/$1" ""
    link "/dev/mapper/$2" "$1"
    link "/dev/disk/by-id/dm-uuid-$3" "$1"
}

# sysroot_new - a host with the multipath device vmstore, dm-3, on the path sdb.
sysroot_new() {
    rm -rf "$ROOT"
    put /dev/sdb data
    put /sys/class/block/sdb/device/vendor "ACME    "
    put /sys/class/block/sdb/device/model "Array           "
    mapped dm-3 vmstore "mpath-$WWID" sdb
    mkdir -p "$ROOT/etc/lvm"
}

# label NAME UUID - the device has LVM's label in its second sector.
label() {
    printf '%512sLABELONE%16sLVM2 001%s' '' '' "$2" >"$ROOT/dev/$1"
}

# detour_device NAME [PARTITION] - /dev/detour/vmstore, with a physical volume on
# it or on that partition.
detour_device() {
    if [[ $1 == nbd* ]]; then
        put "/sys/block/$1/backend" detour/vmstore
    else
        put "/run/detour/$1" DETOUR_DEVICE=detour/vmstore
    fi
    put "/dev/$1" data
    label "$1${2:+p$2}" "${PV_UUID//-/}"
    link "/dev/detour/vmstore${2:+-part$2}" "$1${2:+p$2}"
    put "/sys/block/$1${2:+/$1p$2}/dev" 43:96
}
