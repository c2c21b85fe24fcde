#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: deploy
# detour builds with what RHEL lacks: libiscsi (RHEL 10), and the names that
# libmicrohttpd has gained since 0.9.72 (RHEL 9).
set -u

cd "$(dirname "$0")/../.." || exit 1
. tests/lib/tap.sh

[[ ! ${SANITIZE-} ]] || skip_all "this test has a build of its own"
dir=$(mktemp -d "${TMPDIR:-/tmp}/build-rhel.XXXXXX") || exit 1
trap 'rm -rf "$dir"' EXIT

mkdir -p "$dir"/{include/iscsi,pc,old}
echo '#error libiscsi is not installed' |
    tee "$dir/include/iscsi/iscsi.h" >"$dir/include/iscsi/scsi-lowlevel.h"
printf '%s\n' '#include_next <microhttpd.h>' '#undef MHD_HTTP_CONTENT_TOO_LARGE' \
    '#undef MHD_HTTP_UNPROCESSABLE_CONTENT' >"$dir/include/microhttpd.h"
IFS=: read -ra search < <(pkg-config --variable=pc_path pkg-config)
find "${search[@]}" -name '*.pc' ! -name libiscsi.pc -exec ln -sft "$dir/pc" {} + 2>/dev/null

# build GOAL... - without optimization, which is three times as fast
build() {
    env -u MAKEFLAGS -u ISCSI PKG_CONFIG_LIBDIR="$dir/old:$dir/pc" MAKELEVEL=1 \
        make --jobs=2 BUILD="$dir/build" OPT=-O0 HARDEN= WERROR=1 \
        CPPFLAGS="-isystem $dir/include" "$@"
}
check "it builds" build all
is "no program needs libiscsi" "$(ldd "$dir"/build/{detour*,*.so} | grep -c libiscsi)" 0

plugin=$dir/build/nbdkit-detour-plugin.so
check "the plugin lists only its backend" grep -x detour_backends=block <(nbdkit "$plugin" --dump-plugin)
url=iscsi://127.0.0.1/iqn.2026-01.org.example:san/1
truncate -s 8M "$dir/disk"
config() {
    sed "s|/tmp/detour-try|$dir|; s|^device *=.*|device = $1|" deploy/examples/try.conf \
        >"$dir/detour.conf"
}
serve() {
    unshare --map-root-user --net \
        nbdkit -U - "$plugin" config="$dir/detour.conf" lun=disk --run "nbdinfo --size \"\$uri\""
}
config "$dir/disk"
is "it serves a LUN" "$(serve 2>/dev/null)" 8388608

# refuses NAME COMMAND... - it fails, and names the cause once
refuses() {
    local out
    out=$("${@:2}" 2>&1) && out=succeeded
    is "$1 refuses iscsi:// with one message" "$(grep -c 'built without libiscsi' <<<"$out")" 1
}
refuses "detourctl prove" unshare --map-root-user --net \
    "$dir/build/detourctl" --config "$dir/detour.conf" prove "$url"
config "$url"
refuses "the plugin" serve
refuses "the proxy" unshare --map-root-user --net "$dir/build/detour-proxy" --config "$dir/detour.conf"
refuses "detourctl check" "$dir/build/detourctl" --config "$dir/detour.conf" check

check_fails "ISCSI=1 insists on the library" 'libraries are missing' build ISCSI=1 all
sed 's/^Version:.*/Version: 2.2/' "$dir/pc/liburing.pc" >"$dir/old/liburing.pc"
check_fails "a library that is too old is named" 'too old.*liburing >= 2.3' build all
is "the spec file states the Makefile's minimum versions" \
    "$(sed -n 's/^BuildRequires: *pkgconfig(\(.*\)) >= /\1 >= /p' deploy/rpm/detour.spec.in | sort)" \
    "$(grep -o "'[a-z]* >= [0-9.]*'" Makefile | tr -d "'" | sort)"

tap_end
