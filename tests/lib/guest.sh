# SPDX-License-Identifier: BSD-3-Clause
# A small Linux for guests: Debian's kernel, unpacked, and initial ramdisks.
# shellcheck shell=bash
#
# Nothing is installed.  The kernel's package and busybox-static are downloaded
# once, by apt-get, and unpacked into GUEST_CACHE, build/guest; what is there is
# used without asking anybody.  Without apt-get there are no guests: call
# guest_possible first, and skip for the reason it gives.
#
# LAB_KERNEL selects the kernel:
#
#   unset    that of this machine's release
#   X.Y      the latest X.Y of Debian 12, Debian 13 or its backports, such as 6.1,
#            6.12 (the first with the ublk driver) or 6.17
#   X.Y+     the same, or the oldest later series once Debian has dropped X.Y
#   newest   the newest of Debian 13's backports when the cache was filled
#
# DEBIAN_MIRROR replaces http://deb.debian.org/debian.

GUEST_TOP=$(realpath "$(dirname "${BASH_SOURCE[0]}")/../..")
GUEST_CACHE=${GUEST_CACHE:-$GUEST_TOP/build/guest}
# also where this is read twice
[[ ! ${LAB_KERNEL-} ]] || GUEST_CACHE=${GUEST_CACHE%/"$LAB_KERNEL"}/$LAB_KERNEL
# after guest_kernel:
# shellcheck disable=SC2034 # for scripts
GUEST_VMLINUX=$GUEST_CACHE/vmlinux   # uncompressed: QEMU boots it faster
GUEST_BUSYBOX=$GUEST_CACHE/busybox   # static
GUEST_MODULES=$GUEST_CACHE/modules   # a folder that holds modules.dep
GUEST_QEMU=${GUEST_QEMU:-qemu-system-x86_64}

# Left out of the cache: 250 of 400 MB that no guest of a test can have.
GUEST_WITHOUT=(sound drivers/gpu drivers/media drivers/iio drivers/usb
    drivers/infiniband drivers/net/ethernet drivers/net/wireless)

# guest_possible - or why not, on standard output.
guest_possible() {
    local program
    [[ $(uname -m) == x86_64 ]] || { echo "guests need x86_64" && return 1; }
    for program in "$GUEST_QEMU" xz zstd; do
        command -v "$program" >/dev/null ||
            { echo "$program is not installed" && return 1; }
    done
    guest_kernel || {
        echo "the kernel for guests is not installed: see $GUEST_CACHE/log"
        return 1
    }
}

# guest_kernel - fills the cache when it is empty; what goes wrong is in its log.
guest_kernel() {
    [[ ! -e $GUEST_CACHE/complete ]] || return 0
    mkdir -p "$GUEST_CACHE" || return 1
    (
        flock 9 || exit 1 # another test, or another build
        [[ ! -e $GUEST_CACHE/complete ]] || exit 0
        # not set -e, which a caller's || would switch off
        work=$GUEST_CACHE/work
        rm -rf "$work" "$GUEST_MODULES" && mkdir "$work" && cd "$work" &&
            guest_download && guest_unpack &&
            mv vmlinux busybox modules "$GUEST_CACHE/" &&
            cd .. && rm -rf "$work" && touch complete
    ) 9>"$GUEST_CACHE/lock" >"$GUEST_CACHE/log" 2>&1
}

# guest_apt PROGRAM ARGUMENT... - apt-get or apt-cache, with the options in
# GUEST_APT.
GUEST_APT=()
guest_apt() {
    "$1" --quiet --option APT::Sandbox::User="$(id -un)" "${GUEST_APT[@]}" "${@:2}"
}

# guest_use_suite SUITE - from now on guest_apt knows only this suite of Debian.
# Its lists are in the current directory; the machine's own stay as they are.
guest_use_suite() {
    local apt=$PWD/apt-$1
    mkdir -p "$apt/lists/partial" || return 1
    echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg]" \
        "${DEBIAN_MIRROR:-http://deb.debian.org/debian} $1 main" >"$apt/sources.list"
    GUEST_APT=(--option "Dir::Etc::SourceList=$apt/sources.list"
        --option Dir::Etc::SourceParts=- --option "Dir::State::Lists=$apt/lists"
        --option "Dir::Cache=$apt" --option Dir::State::Status=/dev/null)
    guest_apt apt-get update
}

# guest_image_package - the kernel that LAB_KERNEL asks for, if guest_apt knows
# one.  The name holds the version: linux-image-6.1.0-56-amd64.
guest_image_package() {
    local series=${LAB_KERNEL:-newest}
    [[ $series != *+ ]] || series=$(guest_series_from "${series%+}") || return 1
    if [[ $series == newest ]]; then
        guest_apt apt-cache depends --important linux-image-amd64
    else
        guest_apt apt-cache pkgnames "linux-image-$series."
    fi | guest_images | tail -n 1 | grep .
}

# guest_images - the plain kernels among the packages on standard input, oldest first.
guest_images() {
    grep -oE 'linux-image-[0-9.]+(-[0-9]+|\+deb[0-9.+]+)-amd64$' | sort --version-sort
}

# guest_series_from X.Y - the oldest series from X.Y on that guest_apt knows.
guest_series_from() {
    guest_apt apt-cache pkgnames linux-image- | guest_images |
        awk -F '[-.]' -v x="${1%.*}" -v y="${1#*.}" '
            !found && ($3 > x || ($3 == x && $4 >= y)) { print $3 "." $4; found = 1 }
            END { exit !found }'
}

guest_download() {
    local image= suite suites=(trixie-backports trixie bookworm) parts
    guest_apt apt-get download busybox-static || return 1
    [[ ${LAB_KERNEL-} == newest ]] || image=$(guest_image_package)
    for suite in "${suites[@]}"; do
        [[ ! $image && ${LAB_KERNEL-} ]] || break
        guest_use_suite "$suite" || return 1
        image=$(guest_image_package)
    done
    [[ $image ]] || { echo "Debian has no kernel ${LAB_KERNEL-}" && return 1; }
    # Newer kernels come in parts, which the image package only depends on.
    mapfile -t parts < <(guest_apt apt-cache depends --important "$image" |
        grep -oE 'linux-(base|binary|modules)-[0-9].*')
    guest_apt apt-get download "$image" "${parts[@]}"
}

# Newer packages have in /usr what older ones have in /.
guest_unpack() {
    local folder package exclude=()
    for folder in "${GUEST_WITHOUT[@]}"; do
        exclude+=(--exclude "*/lib/modules/*/kernel/$folder")
    done
    for package in *.deb; do
        dpkg-deb --fsys-tarfile "$package" | tar x "${exclude[@]}" \
            --transform 's|^\./usr/|./|' || return 1
    done
    mv bin/busybox . &&
        guest_vmlinux "$(find . -type f -name 'vmlinuz*' -print -quit)" >vmlinux &&
        find lib/modules -name '*.ko.xz' -exec xz --decompress {} + &&
        ./busybox depmod -b . "$(ls lib/modules)" &&
        mv lib/modules/* modules && [[ -s modules/modules.dep ]]
}

# guest_vmlinux VMLINUZ - the kernel inside it: the first place that looks like
# a compressed stream and is one, of xz (6.1) or zstd (6.12).
guest_vmlinux() {
    local at unpack
    while read -r at; do
        for unpack in "xz --single-stream" zstd; do
            # zstd fails at what follows the stream, having written all of it
            tail --bytes=+$((at + 1)) "$1" |
                $unpack --decompress --stdout 2>/dev/null >vmlinux.try
            [[ $(head --bytes=4 vmlinux.try) == $'\x7fELF' ]] || continue
            cat vmlinux.try
            return 0
        done
    done < <(LC_ALL=C grep --only-matching --byte-offset --text --perl-regexp \
        '\xFD7zXZ\x00|\x28\xB5\x2F\xFD' "$1" | cut -d: -f1)
    echo "$1: compressed with neither xz nor zstd" >&2
    return 1
}

# guest_initramfs OUT INIT [-m [GROUP:]MODULE]... [-p FILE[:PATH]]...
#
# INIT becomes /init, a script for busybox's sh, all of whose commands are
# there.  Modules, with all they depend on, lie in /modules; the file
# /modules/order lists them in the order to load them, or order.GROUP.  A
# program brings its shared libraries along.  For instance:
#
#   for m in $(cat /modules/order); do insmod "/modules/$m"; done
guest_initramfs() (
    out=$(realpath "$1") init=$2
    shift 2
    root=$(mktemp -d "${TMPDIR:-/tmp}/initramfs.XXXXXX") || exit 1
    trap 'rm -rf "$root"' EXIT
    mkdir -p "$root"/{bin,dev,etc,lib,mnt,modules,proc,root,run,sys,tmp,var}
    ln -s bin "$root/sbin"
    cp "$GUEST_BUSYBOX" "$root/bin/busybox" || exit 1
    for applet in $("$GUEST_BUSYBOX" --list); do
        [[ $applet == busybox ]] || ln -s busybox "$root/bin/$applet"
    done
    install -m 755 "$init" "$root/init" || exit 1
    while (($#)); do
        case $1 in
        -m) guest_add_module "$root" "$2" || exit 1 ;;
        -p) guest_add_program "$root" "${2%%:*}" "${2#*:}" || exit 1 ;;
        *) echo "guest_initramfs: $1?" >&2 && exit 1 ;;
        esac
        shift 2
    done
    cd "$root" && find . | "$GUEST_BUSYBOX" cpio -o -H newc 2>/dev/null >"$out"
)

# guest_add_module ROOT [GROUP:]MODULE - nothing when the kernel has it built in.
guest_add_module() {
    local root=$1 order=order name=${2##*:} files file module
    [[ $2 != *:* ]] || order=order.${2%%:*}
    mapfile -t files < <(guest_needed "$name")
    # Since Linux 6.14 CRC32C is library code, and these modules are gone.
    ((${#files[@]})) || [[ $name == crc32c_* ]] ||
        grep -q "/${name//_/[-_]}.ko" "$GUEST_MODULES/modules.builtin" ||
        { echo "the kernel has no module $name" >&2 && return 1; }
    for file in "${files[@]}"; do
        module=${file##*/}
        if ! grep -qxs "$module" "$root/modules/$order"; then
            strip --strip-debug -R .BTF -o "$root/modules/$module" \
                "$GUEST_MODULES/$file" || return 1
            echo "$module" >>"$root/modules/$order"
        fi
    done
}

# guest_needed MODULE - its file and those it needs, these first.
guest_needed() {
    awk -F': *' -v want="$1" '
        function name(file) {
            sub(/.*\//, "", file)
            sub(/\.ko$/, "", file)
            gsub(/-/, "_", file)
            return file
        }
        function visit(file,   n, i, list) {
            if (done[file]++)
                return
            n = split(needs[file], list, " ")
            for (i = n; i > 0; i--)
                visit(list[i])
            print file
        }
        { needs[$1] = $2; file_of[name($1)] = $1 }
        END {
            gsub(/-/, "_", want)
            if (want in file_of)
                visit(file_of[want])
        }' "$GUEST_MODULES/modules.dep"
}

# guest_add_program ROOT FILE PATH
guest_add_program() {
    local root=$1 library
    mkdir -p "$root/$(dirname "$3")" && cp -L "$2" "$root/$3" || return 1
    while read -r library; do
        [[ ! -e $root/$library ]] || continue
        mkdir -p "$root/$(dirname "$library")"
        cp -L "$library" "$root/$library"
    done < <(ldd "$2" 2>/dev/null | grep -o '/[^ ]*')
}
