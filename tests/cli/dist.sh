#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: quick; needs: git
# make dist, and the version before, at and after a release.
set -u

cd "$(dirname "$0")/../.." || exit 1
. tests/lib/tap.sh
dir=$(mktemp -d "${TMPDIR:-/tmp}/dist.XXXXXX") || exit 1
trap 'rm -rf "$dir"' EXIT
unset MAKEFLAGS MAKELEVEL BUILD
version=$(sed -n 's/^VERSION *:= *//p' Makefile)

is "the scripts, man pages and debian/changelog have the Makefile's version" \
    "$({ for script in detour-{pki,move-vm,fix-pool} check_detour ha/{lun,VirtualDomain} proxmox/notify \
            site-test/detour-site-test; do
            timeout 60 "deploy/$script" --version | grep . || echo "$script fails"
        done
        sed -sn '/^=head1 VERSION/,/^=/p' ./*/*.pod | grep -oE '[a-z]+ [0-9]+(\.[0-9]+)+'
        sed -n '1s/.*(\(.*\)-.*/changelog \1/p' debian/changelog; } | cut -d' ' -f2 | sort -u)" "$version"

mkdir "$dir/one" && cp -r --parents Makefile deploy debian tests/tests.mk tests/sim/sim.mk \
    .gitignore "$dir/one" &&
    cd "$dir/one" && git init -q || exit 1
commit() {
    git add . && git -c user.name=test -c user.email=test@example.org commit -q --allow-empty -m "$1"
}
short() { git rev-parse HEAD | cut -c 1-7; }
suffix() { "${1-.}/deploy/version" "$version" --suffix; }
when() { TZ=UTC git log -1 --format=%cd --date=format-local:%Y%m%d%H%M%S; }

sed -i '1s/) [^;]*;/) UNRELEASED;/' debian/changelog && commit before
is "before the release" "$(deploy/version "$version")" "$version~g$(short)"
is "its packages sort before the release" "$(suffix)" "~$(when)"
sed -i '1s/UNRELEASED/unstable/' debian/changelog && commit "release: $version"
is "the release" "$(deploy/version "$version")$(suffix)" "$version"
git clone -q --depth 1 "file://$PWD" "$dir/release"
is "its shallow clone" "$("$dir/release/deploy/version" "$version")" "$version"
sed -i 's/maintainers@/team@/' debian/changelog && commit later
git tag "v$version"
later=$version+g$(short)
is "after it, though the changelog has changed and a tag is there" "$(deploy/version "$version")" "$later"
git clone -q --depth 1 "file://$PWD" "$dir/shallow"
is "a shallow clone of that" "$("$dir/shallow/deploy/version" "$version")" "$later"
git archive --prefix=plain/ HEAD | tar -x -C "$dir"
is "a plain archive is no release" "$("$dir/plain/deploy/version" "$version")" "$version+unknown"
is "its packages sort after the release" "$(suffix)" "+$(when)"

check "make dist" make dist
(umask 077 && git clone -q . "$dir/two" && find "$dir/two" -exec touch -d yesterday {} + &&
    TZ=Asia/Tokyo make -C "$dir/two" dist >/dev/null)
check "another clone makes the same tarball" cmp {.,"$dir/two"}/"build/detour-$later.tar.gz"
tar -x -C "$dir" -f "build/detour-$later.tar.gz"
is "which knows its version without git" "$("$dir/detour-$later/deploy/version" "$version")" "$later"
is "and that of its packages" "$(suffix "$dir/detour-$later")" "+$(when)"
echo >>Makefile
check_fails "changes that are not committed are refused" 'commit' make dist

tap_end
