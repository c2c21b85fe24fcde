# SPDX-License-Identifier: BSD-3-Clause
# What kernel-ublk and kernel-arrays share.  Packages come from apt's Debian mirror,
# and are only unpacked.
# shellcheck shell=bash
PATH=$PATH:/usr/sbin:/sbin

# suite_apt ARGUMENTS... - the machine's own package lists stay as they are.
suite_apt() {
    apt-get -q -o "APT::Sandbox::User=$(id -un)" -o "Dir::Etc::SourceList=$PWD/sources.list" \
        -o Dir::Etc::SourceParts=- -o "Dir::State::Lists=$PWD/lists" -o "Dir::Cache=$PWD" \
        -o Dir::State::Status=/dev/null -o Acquire::Languages=none "$@"
}

# build_begin DIRECTORY SUITE - exits if DIRECTORY exists.  Otherwise it enters the
# temporary DIRECTORY.new, where suite_apt has the lists of SUITE.
build_begin() {
    local program mirror
    mkdir -p "${1%/*}"
    exec 9>"$1.lock"
    flock 9
    [[ ! -d $1 ]] || exit 0
    for program in gcc make flex bison bc depmod patchelf xz; do
        command -v $program >/dev/null || { echo "$program is not installed" && exit 1; }
    done
    # shellcheck disable=SC2016 # apt expands it
    mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' 'Component: main' | sed -n 1p)
    BUILD_WORK=$1.new
    rm -rf "$BUILD_WORK"
    trap 'rm -rf "$BUILD_WORK"' EXIT
    mkdir -p "$BUILD_WORK"/{lists/partial,linux,root/lib}
    cd "$BUILD_WORK" || exit
    echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg]" \
        "${mirror:?apt knows no Debian mirror} $2 main" >sources.list
    suite_apt update --error-on=any
}

# unpack_linux PACKAGE [TAR-ARGUMENT...] - a linux-source-X.Y, into ./linux.
unpack_linux() {
    suite_apt download "$1"
    dpkg-deb --fsys-tarfile "$1"_*.deb | tar xO --wildcards './usr/src/linux-source-*.tar.xz' |
        tar xJ -C linux --strip-components=1 "${@:2}"
}
