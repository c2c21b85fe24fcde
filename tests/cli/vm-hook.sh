#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: quick
# The hook that keeps a VM from starting too early, called as Proxmox VE and
# libvirt call theirs.  Stand-ins: these two, and the proxies of the hosts; what
# detour-health and detourctl say of them is real.
set -u

TOP=$(realpath "$(dirname "$0")/../..")
# shellcheck source=tests/lib/health.sh
. "$TOP/tests/lib/health.sh"

pki_up >"$dir/pki.log" 2>&1 || bail_out "detour-pki: $(tail -1 "$dir/pki.log")"
cp "$BUILD/detour-health" "$dir"
mkdir -p "$dir/bin" "$dir/etc" "$dir/run"
cat >"$dir/bin/detourctl" <<END
#!/bin/sh
exec "$BUILD/detourctl" --config "$dir/h1/detour.conf" "\$@"
END
chmod +x "$dir/bin/detourctl"
# The same hook, with folders of ours and less patience.
sed "s|/etc/detour|$dir/etc|g
    s|/dev/detour|$dir/dev|; s|/usr/libexec/detour|$dir/libexec|
    s|/run/|$dir/run/|; s|/etc/systemd/system|$dir/units|
    s/-ge 600 /-ge 0 /
    s/patience=300s/patience=60s/; t
    s/patience=.*/patience=1s/" "$TOP/deploy/ha/vm-hook" >"$dir/hook"
chmod +x "$dir/hook"

# ends NAME STATUS REGEX ARGUMENTS... - a check: the hook ends so, and says that.
ends() {
    local status
    PATH=$dir/bin:$PATH "$dir/hook" "${@:4}" <<<"${XML-}" >"$dir/out" 2>"$dir/err"
    status=$?
    if ((status == $2)) && [[ $(<"$dir/err") =~ $3 && ! -s $dir/out ]]; then
        pass "$1"
    else
        fail "$1" "exit status $status"$'\n'"$(cat "$dir/out" "$dir/err")"
    fi
}

proxmox() { # NAME STATUS REGEX [PHASE]
    ends "Proxmox VE: $1" "$2" "$3" 100 "${4:-pre-start}"
}

libvirt() { # NAME STATUS REGEX [OPERATION]
    ends "libvirt: $1" "$2" "$3" vm7 "${4:-prepare}" begin -
}

# has WRITES - h1's proxy has so many unfinished ones of h2.
has() {
    says h1 proxy "{\"process\": \"proxy\", \"host\": \"h1\", \"luns\": [
        {\"lun\": \"vm1\", \"state\": \"serving\", \"reason\": \"registered\",
         \"settled\": true, \"inherited\": false, \"unfenced\": false,
         \"register_failed\": false, \"idle_s\": 1,
         \"lun_status\": {\"orphans\": 0}, \"sessions\": [$(
        (($1 == 0)) || echo "{\"host\": \"h2\", \"client\": \"a\",
            \"unfinished_writes\": $1, \"connections\": [], \"silent_s\": 100}"
    )]}]}"
}

LUN_KEYS='fence = drain' # these proxies cannot fence
host h1 ''
host h2 ''
proxmox "nothing answers: no start" 1 'its proxy does not answer'
libvirt "no unit is enabled and nothing runs: a VM starts" 0 '^$'
enabled=$dir/units/multi-user.target.wants/detour-plugin@vm1.service
install -D /dev/null "$enabled"
libvirt "nothing answers: no start" 1 'its proxy does not answer'
ln -s /dev/null "$dir/units/detour-plugin@.service"
libvirt "detour is bypassed: a VM starts" 0 '^$'
rm "$enabled" "$dir/units/detour-plugin@.service"
mv "$dir/h1/detour.conf"{,.away}
proxmox "no configuration: no start" 1 'detour.conf.*VM 100 is not started'
libvirt "only the packages are installed: a VM starts" 0 '^$'
touch "$dir/etc/detour.conf"
libvirt "an unusable configuration: no start" 1 'VM vm7 is not started'
rm "$dir/etc/detour.conf"
mv "$dir/h1/detour.conf"{.away,}
has 0
start h1 proxy
start_health h1
start_health h2
in_time "both hosts answer" "$PATIENCE_MS" h1 /cluster '[.hosts[].answers] == [true, true]'
proxmox "TLS works with no host: a VM starts" 0 'h2 .* not authenticated'
libvirt "TLS works with no host: a VM starts" 0 'h2 .* not authenticated'
stop h1 health
proxmox "only this host's detour-health is missing: a VM starts" 0 ''
start_health h1
in_time "it is back" "$PATIENCE_MS" h1 /cluster '[.hosts[].answers] == [true, true]'

has 2
proxmox "h2 responds again, and its writes may still come: no start" 1 \
    '2 writes of h2 have not completed.*VM 100 is not started'

stop h2 health
in_time "h2 is silent" 10000 h1 /cluster '.hosts[1].answers == false'
proxmox "its writes may still come: no start" 1 \
    '2 writes of h2 have not completed.*VM 100 is not started'
libvirt "its writes may still come: no start" 1 \
    '2 writes of h2 have not completed.*VM vm7 is not started'
# with NAME STATUS DEVICES - libvirt starts a VM with these devices.
with() {
    XML="<domain type='kvm'>
  <name>vm7</name>
  <devices>
    $3
    <serial type='unix'><source mode='bind' path='/x'/></serial>
  </devices>
</domain>" libvirt "$1" "$2" ''
}
: >"$dir/local disk"
local_disk="<disk type='file'><source file='$dir/local disk'/></disk>"
with "a VM without disks starts" 0 ''
with "a VM on a local file starts" 0 "$local_disk"
with "a VM on Ceph starts" 0 \
    "<disk type='network'><source protocol='rbd' name='p/i'/></disk>"
with "a VM with a second disk on a socket does not" 1 "$local_disk
    <disk type='network'><source protocol=\"nbd\">
    <host transport='unix' socket='/run/vm7.sock'/></source></disk>"
with "nor one on vhost-user" 1 \
    "<disk type='vhostuser'><source type='unix' path='/run/vm7.vhost'/></disk>"
with "nor one on a volume that is not active" 1 \
    "<disk type='block'><source dev='$dir/vg/lv'/></disk>"
# Stand-ins for the kernel's view of a file system on LVM.
mkdir "$dir/dev"
: >"$dir/dev/vm1"
printf '#!/bin/sh\necho /dev/mapper/vg-lv\n' >"$dir/bin/findmnt"
printf '#!/bin/sh\necho dm-3; cat %s\n' "$dir/below" >"$dir/bin/lsblk"
chmod +x "$dir/bin/findmnt" "$dir/bin/lsblk"
echo sda2 >"$dir/below"
with "a file on a local volume: the VM starts" 0 "$local_disk"
echo nbd127 >"$dir/below"
with "a file on a volume on detour: it does not" 1 "$local_disk"
PVE_MIGRATED_FROM=h3 proxmox "a live migration is let through" 0 '^$'
for phase in post-start pre-stop post-stop; do
    proxmox "$phase is let through" 0 '^$' $phase
done
vm_xml="<domain type='kvm'>
  <name>vm7</name>
  <metadata>
  </metadata>
  <devices><disk type='vhostuser'><source type='unix' path='/run/vm7.vhost'/></disk></devices>
</domain>"
stamp() { "$dir/hook" vm7 migrate begin - <<<"$vm_xml" >"$dir/stamped"; }
stamp
XML=$(<"$dir/stamped") libvirt "a live migration is let through" 0 '^$'
# has_job NAME - in libvirt's status of the VM.
has_job() { install -D /dev/stdin "$dir/run/libvirt/qemu/vm7.xml" <<<"  <job type='none' async='$1'/>"; }
has_job "migration in"
libvirt "also at its last step" 0 '^$' started
stamp
XML=$(<"$dir/stamped") libvirt "a start with the stamp of an interrupted one passes at first" 0 '^$'
has_job start
libvirt "and is then stopped" 1 'taken for a migration' started
stamp
XML=$vm_xml libvirt "one that fails lets no start through" 1 'is not started'
sleep 2
XML=$(<"$dir/stamped") libvirt "nor does an old stamp" 1 'is not started'
for operation in start started stopped release reconnect attach; do
    libvirt "$operation is let through" 0 '^$' $operation
done
has 0
proxmox "they have ended: a VM starts" 0 'all clear'
libvirt "they have ended: a VM starts" 0 'all clear'

# ---- two hosts are silent --------------------------------------------------------

stop h1 health
host h1 "[host h3]
number = 3
address = $net.3"
start_health h1
in_time "h2 and h3 are silent" 10000 h1 /cluster \
    '[.hosts[].answers] == [true, false, false]'
proxmox "either may have writes of the other" 1 'peer h3, .*not clear'
cat >"$dir/etc/is-off" <<END
#!/bin/sh
echo "\$1" >>"$dir/asked"
END
chmod +x "$dir/etc/is-off"
proxmox "both are off, says their power switch: a VM starts" 0 'all clear'
check "which was asked" grep -qx h3 "$dir/asked"

# ---- at boot, they are unreachable only until the network is up -----------------

rm -f "$dir/etc/is-off" "$dir/run/detour-vm-series"
sed -i 's/patience=1s/patience=0s/; s/-ge 0 /-ge 999999999 /' "$dir/hook" # just booted
PATH=$dir/bin:$PATH "$dir/hook" vm7 prepare begin - <<<'' >"$dir/out" 2>&1 &
hook=$!
hook_waits() { ! "$dir/bin/detourctl" gone --any >/dev/null 2>&1 && kill -0 "$hook"; }
check "the hook waits" hook_waits
host h3 "[host h3]
number = 3
address = $net.3"
start_health h2
start_health h3
wait "$hook"
is "it looks again, and the VM starts" $? 0
stop h2 health
stop h3 health
stop h1 health
stop h1 proxy

deploy=$dir/installed
"$TOP/deploy/install-units" "$deploy" /usr/local
check "the hook is installed where AppArmor lets libvirtd run programs" \
    test -x "$deploy/usr/sbin/detour-vm-hook"
check "and at its released path" \
    cmp "$deploy"/usr/{sbin/detour-vm-hook,local/share/detour/vm-hook}

hooks=$deploy/etc/libvirt/hooks
attach() { DESTDIR=$deploy "$deploy/usr/sbin/detour-vm-hook" --attach && readlink "$hooks/qemu.d/detour"; }
is "--attach links it, also before libvirt is installed" "$(attach)" /usr/sbin/detour-vm-hook
is "and can be repeated" "$(attach)" /usr/sbin/detour-vm-hook
rm "$hooks/qemu.d/detour"
ln -s "$deploy/usr/sbin/detour-vm-hook" "$hooks/qemu"
is "a link of another name is enough" "$(attach)" ""
rm "$hooks/qemu"
install /dev/stdin "$hooks/qemu" <<<'exec /usr/sbin/detour-vm-hook "$@"'
is "so is a script that calls it" "$(attach)" ""
chmod -x "$hooks/qemu"
is "unless libvirt cannot run that" "$(attach)" /usr/sbin/detour-vm-hook
rm -f "$hooks/qemu.d/detour"
echo 'echo mine' >"$hooks/qemu"
is "another hook stays as it is" "$(attach && cat "$hooks/qemu")" $'/usr/sbin/detour-vm-hook\necho mine'
tap_end
