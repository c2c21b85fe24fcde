#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: deploy; needs: rpmbuild
# What a Fedora maintainer looks at: deploy/make-rpm, and what is in each.
#
# Made of what is built already, by Debian's rpm, which lacks Fedora's macros: here are
# theirs for paths, and names that the scripts of a package show.
set -u

cd "$(dirname "$0")/../.." || exit 1
. tests/lib/tap.sh

[[ ! ${SANITIZE-} ]] || skip_all "nbdkit does not load a plugin with a sanitizer"
dir=$(mktemp -d "${TMPDIR:-/tmp}/make-rpm.XXXXXX") || exit 1
trap 'rm -rf "$dir"' EXIT

plugins=$(pkg-config --variable=plugindir nbdkit)
cat >"$dir/macros" <<END
%_libdir ${plugins%/nbdkit/plugins}
%_sbindir /usr/bin
%_sharedstatedir /var/lib
%_sysusersdir /usr/lib/sysusers.d
%_tmpfilesdir /usr/lib/tmpfiles.d
%_udevrulesdir /usr/lib/udev/rules.d
%_unitdir /usr/lib/systemd/system
%systemd_post() preset %{?*}
%systemd_preun() stop-and-disable %{?*}
%systemd_postun_with_restart() restart %{?*}
%set_build_flags %{nil}
%make_build make BUILD=$(realpath "${BUILD:-build}")
%make_install %make_build install DESTDIR=%{buildroot}
END
made() { deploy/make-rpm "$dir" --nodeps --load "$dir/macros" "$@"; }
check "make rpm" made

package() { echo "$dir/rpm/$1"-[0-9]*."$(uname -m)".rpm; }
query() { rpm --query --package "$(package "$1")" "${@:2}"; }
is "the plugin lies where this nbdkit looks" \
    "$(query nbdkit-detour-plugin --list | grep -F "$plugins/")" \
    "$plugins/nbdkit-detour-plugin.so"
is "each daemon has its unit" \
    "$(for p in nbdkit-detour-plugin detour-proxy detour-health; do
        query "$p" --list | grep -c '/systemd/system/detour-.*\.service$'
    done | xargs)" "6 1 1"
is "an upgrade restarts what VMs do not notice" \
    "$(for p in "$dir"/rpm/*."$(uname -m)".rpm; do
        rpm --query --package --scripts "$p" | grep '^restart'
    done | xargs)" "restart detour-health.service restart detour-proxy.service"
is "nothing ends the plugin of a VM" \
    "$(query nbdkit-detour-plugin --scripts | grep -vxFf deploy/check-upgrade |
        grep -E '^[^#]*(stop|restart|--now)')" ""
is "each package checks before its removal" "$(for p in nbdkit-detour-plugin detour-{proxy,health,tools}; do
    query "$p" --queryformat '%{PREUN}' | head -n 1 | grep -c check-removal
done | xargs)" "1 1 1 1"
is "and before an upgrade" "$(for p in nbdkit-detour-plugin detour-{proxy,health,tools,site-test}; do
    [[ $(query "$p" --queryformat '%{PREIN}') == "$(<deploy/check-upgrade)" ]] || echo "$p"
done)" ""
is "a running site test keeps its package" \
    "$(query detour-site-test --queryformat '%{PREUN}' | grep -c -- '-d /run/detour-site-test')" 1

mkdir "$dir/root"
check "rpm installs them" rpm --root "$dir/root" --install --nodeps --noscripts \
    "$dir"/rpm/*."$(uname -m)".rpm
version=$(sed -n 's/^VERSION *:= *//p' Makefile)
is "what is installed runs" "$("$dir/root/usr/bin/detourctl" --version)" \
    "detourctl $(deploy/version "$version")"
is "the units name programs where they are, also with Fedora's /usr/bin" "$(
    cat "$dir"/root/usr/lib/systemd/system/*.service | grep -o '/usr/[a-z]*/detour[a-z/-]*' |
        sort -u | while read -r program; do
            [[ -x $dir/root$program ]] && echo "$program" || echo "missing:$program"
        done | xargs
)" "$(echo /usr/bin/detour{-device,-health,-keeper,-proxy,ctl} /usr/libexec/detour/{hold,ready})"
check "and nbdkit loads it" \
    nbdkit "$dir/root$plugins/nbdkit-detour-plugin.so" --dump-plugin
is "they are of one version" \
    "$(query detour-tools --queryformat '%{VERSION}' | sed 's/[~+].*//')" "$version"

tap_end
