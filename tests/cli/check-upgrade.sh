#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: quick
# Which upgrades the packages refuse, with stand-ins for detourctl and systemctl.
# tests/fault/deploy/upgrade-packages.sh has the real apt and systemd.
set -u

cd "$(dirname "$0")/../.." || exit 1
. tests/lib/tap.sh

dir=$(mktemp -d "${TMPDIR:-/tmp}/check-upgrade.XXXXXX") || exit 1
trap 'rm -rf "$dir"' EXIT

# The stand-in for systemctl lists those of $RUNNING that match an argument.
cat >"$dir/systemctl" <<'END'
#!/bin/sh
echo "$1" >>"$0.commands"
[ "$RUNNING" != no-systemd ] || { echo "Failed to connect to bus" >&2; exit 1; }
for unit in $RUNNING; do
    for pattern; do
        case $unit in $pattern) echo "$unit loaded active running Its description" ;; esac
    done
done
END
cat >"$dir/detourctl" <<'END'
#!/bin/sh
[ "$VERSION" != none ] || exit 127
echo "detourctl $VERSION"
END
chmod +x "$dir"/*

OLD=0.6.99 # the newest that is too old

# upgrade VERSION UNITS [ARGUMENT] - prints the output and the exit status.
upgrade() {
    VERSION=$1 RUNNING=$2 PATH=$dir:$PATH deploy/check-upgrade "${3-upgrade}" 2>&1
    echo $?
}

is "the refusal says what to do" "$(upgrade $OLD "detour-plugin@a.service detour-proxy.service")" \
    "detour $OLD is too old for an upgrade while its units run. Upgrade to 0.7.0 first.
Or stop this host's VMs, and repeat the upgrade after this command:
  systemctl stop detour-plugin@a.service detour-proxy.service
1"
for unit in detour-{device@a,plugin@a,vhost@a,keeper@a,proxy,health}.service; do
    is "$unit alone prevents it, also with rpm's argument" "$(upgrade $OLD "$unit" 2 | tail -n 1)" 1
done
for version in $OLD $OLD~unknown $OLD+g1234567 0.0.9 0.7.0~g1234567; do
    is "$version is too old" "$(upgrade "$version" detour-proxy.service | tail -n 1)" 1
    is "unless its units are stopped" "$(upgrade "$version" "detour-check.timer detour-hold.service")" 0
done
for version in 0.7.0 0.7.0+g1234567 0.8.0~g1234567 0.10.0 1.0.0 none; do
    is "$version is upgraded while it runs" "$(upgrade "$version" detour-proxy.service)" 0
done
is "an image without a running systemd is upgraded" "$(upgrade $OLD no-systemd)" 0
is "dpkg can undo a failed rollback" "$(upgrade $OLD detour-proxy.service abort-upgrade)" 0

is "nothing was stopped or started" "$(sort -u "$dir/systemctl.commands" | xargs)" list-units

tap_end
