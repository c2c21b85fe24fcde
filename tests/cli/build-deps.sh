#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: deploy
# subject: Makefile deploy/compiler deploy/install-deps deploy/unpack-gcc
# make on a host that is to run detour asks for nothing that only tests need.
set -u

cd "$(dirname "$0")/../.." || exit 1
. tests/lib/tap.sh

dir=$(mktemp -d "${TMPDIR:-/tmp}/build-deps.XXXXXX") || exit 1
trap 'rm -rf "$dir"' EXIT

# a host without the unit tests' library
cat >"$dir/pkg-config" <<END
#!/bin/sh
case " \$* " in *" cmocka "*) exit 1 ;; esac
exec $(command -v pkg-config) "\$@"
END
chmod 755 "$dir/pkg-config"

# would_make GOAL - what make would do; MAKELEVEL: it installs nothing
would_make() {
    env -u MAKEFLAGS PATH="$dir:$PATH" MAKELEVEL=1 \
        make --dry-run --no-print-directory BUILD="$dir/build" "$1"
}
check "it builds" would_make all
check "it installs" would_make install
check_fails "unit tests want all that is missing" \
    'deploy/install-deps installs' would_make tests
check_fails "so does make check" 'deploy/install-deps installs' would_make check
for goal in check check-faults check-all fault ghosts; do
    check_fails "make $goal names a mistyped test before it builds" 'no test matches: nosuch' \
        env -u MAKEFLAGS MAKELEVEL=1 make --dry-run "BUILD=$dir/build" $goal T="ghost- nosuch"
done
printf '#!/bin/sh\necho 14.2.0\n' | install /dev/stdin "$dir/old-gcc"
is "an older compiler gets one message, and nothing is built" \
    "$(CC=$dir/old-gcc would_make all 2>&1 | sed 's/.*\(needs GCC 16\).*/\1/')" 'needs GCC 16'
# As after sudo has reset PATH: the tree was built, and a source has changed since.
would_make all >/dev/null
is "so does an installation that has to compile" \
    "$(CC=$dir/old-gcc would_make install 2>&1 | sed 's/.*\(needs GCC 16\).*/\1/')" 'needs GCC 16'
is "install-deps fetches no compiler that CC overrides" \
    "$(CC=$dir/old-gcc deploy/install-deps --check build 2>&1 | grep -c gcc-16)" 0
check "make clean needs no compiler" env "CC=$dir/old-gcc" make --dry-run clean
mkdir "$dir/my tree" && cp Makefile "$dir/my tree"
check_fails "a path with a space is refused" 'path with a space' make -C "$dir/my tree"

for goal in bench lint fuzz; do
    is "install-deps knows the packages of make $goal" \
        "$(deploy/install-deps --check $goal 2>&1 | grep -c Usage)" 0
done

# A Debian without GCC 16, whose mirror is down.
mkdir -p "$dir"/{debian,tree/deploy} && cp deploy/{install-deps,unpack-gcc,other-suite.sh} "$dir/tree/deploy"
for program in debian/{apt-get,dpkg-query} tree/deploy/compiler; do
    printf '#!/bin/sh\ncase "$*" in indextargets*) ;; *) exit 1 ;; esac\n' | install /dev/stdin "$dir/$program"
done
if ((EUID == 0)) && chown 65534 "$dir/tree" 2>/dev/null; then
    env -u CC PATH="$dir/debian:$PATH" TMPDIR="$dir" "$dir/tree/deploy/install-deps" build &>/dev/null </dev/null
    is "root's failed download leaves the build directory to the tree's owner" \
        "$(find "$dir/tree/build" -printf '%U\n' | sort -u)" 65534
fi
for left in '' libraries; do
    rm -rf "$dir/gcc" && mkdir -p "$dir/gcc/$left"
    check_fails "unpack-gcc starts again after an interruption left ${left:-nothing}" 'no Debian mirror' \
        env PATH="$dir/debian:$PATH" deploy/unpack-gcc "$dir/gcc"
done
mkdir -p "$dir"/home/{tools,letters}
check_fails "but keeps another directory, also one with tools" 'holds something else' \
    env PATH="$dir/debian:$PATH" deploy/unpack-gcc "$dir/home"

# A Fedora that has no package, and whose repositories lack chromium.
mkdir "$dir/fedora" && ln -s "$(command -v bash)" "$(command -v awk)" "$(command -v id)" \
    "$(command -v grep)" "$(command -v sort)" "$dir/fedora"
printf '#!/bin/sh\nexit 1\n' >"$dir/fedora/rpm"
printf '#!/bin/sh\nexec "$@"\n' >"$dir/fedora/sudo"
printf '#!/bin/sh\ncase "$*" in *strict=0*) echo "$*" >%s ;; *) exit 1 ;; esac\n' \
    "$dir/installed" >"$dir/fedora/dnf"
chmod +x "$dir"/fedora/{rpm,sudo,dnf}
PATH=$dir/fedora deploy/install-deps &>/dev/null </dev/null
check "dnf installs the packages that it has" grep -w gcc "$dir/installed"

tap_end
