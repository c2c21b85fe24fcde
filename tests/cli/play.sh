#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: deploy; needs: namespaces python3 curl
# subject: tests/demo tests/cli/play-terminal.py tests/lib ctl health
# make play on a terminal, as a user without root.  Each way to end it leaves nothing behind.
set -u

cd "$(dirname "$0")/../.." || exit 1
. tests/lib/tap.sh

as_user=()
((EUID != 0)) || as_user=(setpriv --reuid=65534 --regid=65534 --clear-groups)
if ! "${as_user[@]}" unshare --map-root-user --net --mount test -r "$PWD/Makefile" -a -x "$BUILD/detourctl"; then
    skip_all "a user without root has no namespaces here, or cannot read this tree"
fi
# Not in $TMPDIR, which that user may not enter.
dir=$(mktemp -d /tmp/detour-play.XXXXXX) && chmod 777 "$dir" || exit 1
trap 'rm -rf "$dir"' EXIT

# git tells another user no commit, and make would then build again.
python3 tests/cli/play-terminal.py "$dir" "${as_user[@]}" \
    env -u MAKEFLAGS -u MAKELEVEL "TMPDIR=$dir" make play "BUILD=$BUILD" "SANITIZE=${SANITIZE-}" \
    "REPORTED=$(<"$BUILD/version")"
