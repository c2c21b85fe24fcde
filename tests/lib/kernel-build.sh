# SPDX-License-Identifier: BSD-3-Clause
# What kernel-ublk and kernel-arrays share.  Packages come from apt's Debian mirror,
# and are only unpacked.
# shellcheck shell=bash
PATH=$PATH:/usr/sbin:/sbin
# shellcheck source=deploy/other-suite.sh
. "${BASH_SOURCE[0]%/*}/../../deploy/other-suite.sh"

# build_begin DIRECTORY SUITE - exits if DIRECTORY exists.  Otherwise it enters the
# temporary DIRECTORY.new, where suite_apt has the lists of SUITE.
build_begin() {
    local program
    mkdir -p "${1%/*}"
    exec 9>"$1.lock"
    flock 9
    [[ ! -d $1 ]] || exit 0
    for program in gcc make flex bison bc depmod patchelf xz; do
        command -v $program >/dev/null || { echo "$program is not installed" && exit 1; }
    done
    BUILD_WORK=$1.new
    rm -rf "$BUILD_WORK"
    trap 'rm -rf "$BUILD_WORK"' EXIT
    mkdir -p "$BUILD_WORK"/{linux,root/lib}
    cd "$BUILD_WORK" || exit
    suite_choose "$2"
}

# unpack_linux PACKAGE [TAR-ARGUMENT...] - a linux-source-X.Y, into ./linux.
unpack_linux() {
    suite_apt download "$1"
    dpkg-deb --fsys-tarfile "$1"_*.deb | tar xO --wildcards './usr/src/linux-source-*.tar.xz' |
        tar xJ -C linux --strip-components=1 "${@:2}"
}
