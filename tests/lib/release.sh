# SPDX-License-Identifier: BSD-3-Clause
# The last release, built from the git history, for tests of mixed versions.
# shellcheck shell=bash
#
#   RELEASE=COMMIT     another one than the last
#   RELEASE_TREE=DIR   where it is built, or already was
#   RELEASE_CFLAGS=    optimized as users build it

RELEASE=${RELEASE:-720de84c}
export RELEASE_TREE=${RELEASE_TREE:-$LAB_TOP/build/release-$RELEASE}

# release_needed - before lab_enter: builds it once, or skips the test.
release_needed() {
    [[ ! ${LAB_DIR-} && ! -x $RELEASE_TREE/build/detourctl ]] || return 0
    git -C "$LAB_TOP" cat-file -e "$RELEASE^{commit}" 2>/dev/null ||
        skip_all "release $RELEASE is not in this tree's git history"
    mkdir -p "$RELEASE_TREE"
    (
        flock 9 && git -C "$LAB_TOP" archive "$RELEASE" | tar -x -C "$RELEASE_TREE" &&
            env -u BUILD -u MAKEFLAGS -u SANITIZE -u WERROR \
                make -j2 -C "$RELEASE_TREE" CFLAGS="${RELEASE_CFLAGS--Og}" >&2
    ) 9>"$RELEASE_TREE/lock" && return
    rm -rf "$RELEASE_TREE"
    bail_out "release $RELEASE does not build"
}

# ---- packages: in build/deb of these trees -------------------------------------

RELEASE_PACKAGES=$LAB_TOP/build/packages-$RELEASE
DIST_PACKAGES=$BUILD/packages-dist

# packages_from DIR - of the tar archive on standard input, whose tree has no git.
packages_from() {
    rm -rf "$1" && mkdir -p "$1" && tar -x --strip-components=1 -C "$1" &&
        env -u BUILD -u MAKEFLAGS -u SANITIZE -u WERROR GIT_CEILING_DIRECTORIES="${1%/*}" \
            make -C "$1" deb >&2 && return
    rm -rf "$1"
    echo "no packages in $1"
    return 2
}

# release_packages - of the release, and of the tarball of make dist.  For set_up.
release_packages() {
    local tarball
    git -C "$LAB_TOP" diff --quiet HEAD ||
        { echo "make dist needs a committed tree" && return 1; }
    tarball=$(make -s -C "$LAB_TOP" dist) || { echo "make dist fails" && return 2; }
    tarball=$(cd "$LAB_TOP" && realpath "${tarball##* }")
    if ! cmp -s "$tarball" "$DIST_PACKAGES/tarball"; then
        packages_from "$DIST_PACKAGES" < <(zcat "$tarball") || return
        cp "$tarball" "$DIST_PACKAGES/tarball"
    fi
    release_old_packages
}

# release_old_packages - those of the release alone.
release_old_packages() {
    git -C "$LAB_TOP" cat-file -e "$RELEASE^{commit}" 2>/dev/null ||
        { echo "release $RELEASE is not in this tree's git history" && return 1; }
    compgen -G "$RELEASE_PACKAGES/build/deb/*.deb" >/dev/null ||
        packages_from "$RELEASE_PACKAGES" < <(release_tarball)
}

# release_tarball - with the file that names its version, as make dist adds it.
release_tarball() {
    local version
    version=$(git -C "$LAB_TOP" show "$RELEASE:Makefile" | sed -n 's/^VERSION *:= *//p')
    git -C "$LAB_TOP" archive --prefix=detour/ \
        "--add-virtual-file=detour/.version:$version" "$RELEASE"
}

# upgrade_commands [APT-OPTION] - the first block of "Upgrade a host" in docs/upgrade.md, on one
# line.  The last command, detourctl status, is left out: it fails until the route is local.
upgrade_commands() {
    awk '/^## Upgrade a host/ { here = 1 } here && sub(/^    /, "") { print; began = 1; next }
        began { exit }' "$LAB_TOP/docs/upgrade.md" |
        sed "s/^apt install/& --yes --no-install-recommends ${1-}/; \$d" | paste -sd ';'
}
