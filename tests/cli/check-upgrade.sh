#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: quick
# Which upgrades the packages refuse, and which sockets they grant, with stand-ins for
# detourctl, systemctl and getent.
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
[ "$1" != show ] || exec echo "${GROUP-kvm}"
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
cat >"$dir/getent" <<'END'
#!/bin/sh
printf '%s\n' kvm:x:36: libvirt-qemu:x:64055: | grep "^$2:"
END
chmod +x "$dir"/*
export DPKG_ROOT=$dir/root

# upgrade VERSION UNITS [ARGUMENT] - prints the output and the exit status.
upgrade() {
    VERSION=$1 RUNNING=$2 PATH=$dir:$PATH deploy/check-upgrade "${3-upgrade}" 2>&1
    echo $?
}

is "the refusal says what to do" "$(upgrade 0.5.0 "detour-plugin@a.service detour-proxy.service")" \
    "detour 0.5.0 is too old for an upgrade while its units run. Upgrade to 0.6.0 first.
Or stop this host's VMs, and repeat the upgrade after this command:
  systemctl stop detour-plugin@a.service detour-proxy.service
1"
for unit in detour-{device@a,plugin@a,vhost@a,keeper@a,proxy,health}.service; do
    is "$unit alone prevents it, also with rpm's argument" "$(upgrade 0.5.0 "$unit" 2 | tail -n 1)" 1
done
for version in 0.1.0 0.4.0~unknown 0.5.0+g1234567 0.6.0~g1234567; do
    is "$version is too old" "$(upgrade "$version" detour-proxy.service | tail -n 1)" 1
    is "unless its units are stopped" "$(upgrade "$version" "detour-check.timer detour-hold.service")" 0
done
for version in 0.6.0 0.6.0+g1234567 0.7.0~g1234567 0.10.0 1.0.0 none; do
    is "$version is upgraded while it runs" "$(upgrade "$version" detour-proxy.service)" 0
done
is "an image without a running systemd is upgraded" "$(upgrade 0.5.0 no-systemd)" 0
is "dpkg can undo a failed rollback" "$(upgrade 0.5.0 detour-proxy.service abort-upgrade)" 0

# connected PLUGIN PID GID GROUPS
connected() {
    mkdir -p "$DPKG_ROOT"/{run/detour,"proc/$2"}
    echo "$2" >>"$DPKG_ROOT/run/detour/plugin-$1.flushes-clients"
    printf 'Gid:\t%s\nGroups:\t%s\n' "$3" "$4" >"$DPKG_ROOT/proc/$2/status"
}

# granted VERSION UNIT
granted() {
    rm -rf "$DPKG_ROOT/etc/systemd"
    upgrade "$1" "detour-$2.service" >/dev/null
    grep -hs Group= "$DPKG_ROOT/etc/systemd/system/detour-$2.service.d"/*.conf
}

connected a-main 100 0 ""
is "a LUN that only the block device uses is granted to nobody" "$(granted 0.6.0 plugin@a)" ""
connected a-main 101 64055 "36 64055"
is "libvirt's running VM can reconnect" "$(granted 0.6.0 plugin@a)" Group=libvirt-qemu
is "that grants no other LUN" "$(granted 0.6.0 plugin@b)" ""
is "the administrator's own group stays" "$(GROUP=vms granted 0.6.0 plugin@a)" ""
is "a later upgrade grants nothing" "$(granted 0.7.0 plugin@a)" ""
connected a-main 102 1000 36
is "a VM that is only in kvm can reconnect too" "$(granted 0.6.0 plugin@a)" Group=kvm
connected a-vm7 103 36 64055
is "so can one with a plugin of its own" "$(granted 0.6.0 plugin@vm7)" Group=libvirt-qemu
is "a vhost-user disk is ready for a migration" "$(granted 0.6.0 vhost@vm8)" Group=libvirt-qemu
install -D /dev/stdin "$DPKG_ROOT/etc/libvirt/qemu/off.xml" <<<"<host socket='/run/detour/b.fast'/>"
is "a VM that is off can start" "$(granted 0.6.0 plugin@b)" Group=libvirt-qemu

is "nothing was stopped or started" "$(sort -u "$dir/systemctl.commands" | xargs)" "list-units show"

tap_end
