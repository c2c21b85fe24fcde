# SPDX-License-Identifier: BSD-3-Clause
# An earlier release, built from the git history, for tests of mixed versions.
# shellcheck shell=bash
#
#   RELEASE=COMMIT     another one than the last
#   RELEASE_TREE=DIR   where it is built, or already was
#   RELEASE_CFLAGS=    optimized as users build it

RELEASE=${RELEASE:-895c6a8}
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
