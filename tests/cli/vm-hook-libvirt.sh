#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: deploy; needs: root namespaces libvirtd virsh qemu-system-x86_64
# The hook that keeps a VM from starting too early, under two real libvirt
# daemons, each in namespaces of its own, and a VM that migrates between them.
# Stand-ins: systemctl, and detourctl, which says that h2 is silent, and not clear.
set -u

TOP=$(realpath "$(dirname "$0")/../..")
# shellcheck source=tests/lib/tap.sh
. "$TOP/tests/lib/tap.sh"

dir=$(mktemp -d /tmp/libvirt.XXXXXX) || exit 1
chmod 755 "$dir"
pids=()
finish() {
    kill -KILL "${pids[@]}" # unshare heeds nothing less; all inside goes with it
    wait 2>/dev/null
    rm -rf "$dir"
}
trap finish EXIT
mkdir "$dir/bin"
cat >"$dir/bin/detourctl" <<'END'
#!/bin/sh
[ "$1 $2" != 'gone --any' ] || { echo 'not clear: h2 has left writes' && exit 1; }
END
cat >"$dir/bin/systemctl" <<'END'
#!/bin/sh
case $* in
'--quiet is-active libvirtd') ;;
'reload libvirtd') kill -HUP "$LIBVIRTD" ;; # as its unit does
*) exit 3 ;;
esac
END
chmod +x "$dir"/bin/*
cat >"$dir/vm.xml" <<'END'
<domain type='qemu'>
  <name>vm7</name>
  <uuid>5f6d1c9e-7c52-4d0c-9a3e-0f6a2b1c7d07</uuid>
  <memory unit='MiB'>32</memory>
  <os><type arch='x86_64' machine='q35'>hvm</type></os>
  <devices>
    <emulator>/usr/bin/qemu-system-x86_64</emulator>
    <disk type='network' device='disk'>
      <driver name='qemu' type='raw' cache='none'/>
      <source protocol='nbd'><host transport='unix' socket='SOCKET'/></source>
      <target dev='vda' bus='virtio'/>
    </disk>
  </devices>
</domain>
END
sed -i "s|SOCKET|$dir/lun.nbd|" "$dir/vm.xml"
sed '/<disk/,/<\/disk>/d; /<uuid>/d; s/vm7/other/' "$dir/vm.xml" >"$dir/other.xml"
nbdkit --foreground --unix "$dir/lun.nbd" memory 1M &
pids+=($!)

# daemon HOST - libvirtd with folders of its own; only $dir is everybody's.
daemon() {
    mkdir -p "$dir/$1/run"
    DIR=$dir HOST=$1 HOOK=$TOP/deploy/ha/vm-hook PATH=$dir/bin:$PATH unshare \
        --mount --pid --net --uts --ipc --fork --mount-proc --kill-child=KILL \
        bash >"$dir/$1/log" 2>&1 <<'END' &
set -e
# The worktree may lie in what is covered now.
sed 's/patience=.*/patience=1s/' "$HOOK" >"$DIR/$HOST/hook"
chmod +x "$DIR/$HOST/hook"
mount -t tmpfs etc /mnt
mkdir /mnt/{new,work,sbin,sbin-work}
mount -t overlay etc -o lowerdir=/etc,upperdir=/mnt/new,workdir=/mnt/work /etc
for d in lib cache log; do
    mount -t tmpfs $d /var/$d
    mkdir /var/$d/libvirt
done
mount --bind "$DIR/$HOST/run" /run
hostname "$HOST"
getent passwd libvirt-qemu || useradd --no-create-home libvirt-qemu
mount -t overlay sbin -o lowerdir=/usr/sbin,upperdir=/mnt/sbin,workdir=/mnt/sbin-work /usr/sbin
cp "$DIR/$HOST/hook" /usr/sbin/detour-vm-hook
rm -rf /etc/libvirt/hooks
install -D /dev/null /run/detour/proxy.sock
install /dev/stdin /run/before <<HOOK
#!/bin/sh
cat >/dev/null
[ ! -p $DIR/$HOST/interrupt ] || : >$DIR/$HOST/interrupt
while [ -p $DIR/$HOST/interrupt ]; do sleep 0.1; done
HOOK
cat >/etc/libvirt/libvirtd.conf <<CONF
auth_unix_rw = "none"
unix_sock_group = "root"
host_uuid = "$(cat /proc/sys/kernel/random/uuid)"
CONF
cat >/etc/libvirt/qemu.conf <<CONF
security_driver = "none"
user = "root"
group = "root"
cgroup_controllers = []
namespaces = []
stdio_handler = "file"
CONF
libvirtd --config /etc/libvirt/libvirtd.conf &
# The package is installed while libvirtd runs without any hook.
until [ -e /run/install ]; do sleep 0.1; done
LIBVIRTD=$! detour-vm-hook --attach
cp /run/before /etc/libvirt/hooks/qemu.d
rm /run/install
while kill -0 $!; do # a VM that has ended must be reaped, or libvirtd waits for it
    wait -n || :
    sleep 0.1
done
END
    pids+=($!)
}

uri() { # HOST
    echo "qemu+unix:///system?socket=$dir/$1/run/libvirt/libvirt-sock"
}

on() { # HOST VIRSH-ARGUMENTS...
    timeout 60 virsh --quiet --connect "$(uri "$1")" "${@:2}"
}

answers() {
    local try
    for ((try = 0; try < 150; try++)); do
        ! on "$1" list >/dev/null 2>&1 || return 0
        sleep 0.2
    done
    return 1
}

# refused HOST - the VM does not start there, and libvirt says why.
refused() {
    ! on "$1" start vm7 >"$dir/said" 2>&1 &&
        grep -q 'h2 has left writes' "$dir/said" "$dir/$1/log"
}

for host in a b; do
    daemon $host
done
for host in a b; do
    answers $host || {
        tail -n 5 "$dir/$host/log"
        skip_all "libvirtd does not run here"
    }
    on $host define "$dir/vm.xml"
done
check "without the hook, a VM starts although h2 may have left writes" on a start vm7
on a destroy vm7
for host in a b; do
    touch "$dir/$host/run/install"
    timeout 30 sh -c "while [ -e $dir/$host/run/install ]; do sleep 0.1; done"
    answers $host
done
check "a VM does not start while h2 may have left writes" refused a
check "a VM that does not use detour starts" on a create "$dir/other.xml"
on a destroy other
sed -i 's/exit 1/exit 0/' "$dir/bin/detourctl"
check "it does when nobody is silent" on a start vm7
sed -i 's/exit 0/exit 1/' "$dir/bin/detourctl"
migrate() { on a migrate vm7 --desturi "$(uri b)" --migrateuri "unix://$dir/migration" "$@"; }
# libvirt calls the hook's step "migrate" for these two, but not "prepare".
on b dumpxml vm7 | sed 's/5f6d1c9e/00000000/' >"$dir/namesake.xml"
on b undefine vm7 && on b define "$dir/namesake.xml"
check_fails "a migration fails, because the name is taken" 'already exists' migrate --live
check "the next start still waits" refused b
on b undefine vm7
check "an offline migration succeeds" migrate --offline --persistent
check "the next start waits too" refused b

check "h2 is silent: the VM still migrates live" migrate --live
is "and runs there" "$(on b domstate vm7)" running
back() { on b migrate vm7 --live --desturi "$(uri a)" --migrateuri "unix://$dir/migration"; }
check "and back" back
on a metadata vm7 urn:example --key other --set '<note>kept</note>' --live >/dev/null
check "and there again, with metadata of its own" migrate --live --persistent
check "which it keeps" grep kept <(on b metadata vm7 urn:example)
check "it is killed" on b destroy vm7
check "and does not start anew there" refused b

# A second hook ends the client while libvirt prepares the migration.  libvirt then
# refuses further ones.
interrupted_migration() {
    mkfifo "$dir/b/interrupt"
    virsh --connect "$(uri a)" migrate vm7 --offline --persistent --desturi "$(uri b)" &
    timeout 60 cat "$dir/b/interrupt" && kill -KILL $!
    wait $!
    mv "$dir/b/interrupt" "$dir/b/fifo"
}
interrupted_migration &>/dev/null
check_fails "after an interrupted one, the next start fails" 'taken for a migration|h2 has left writes' \
    on b start vm7
is "and leaves the VM stopped" "$(on b domstate vm7)" "shut off"
check "the one after it waits" refused b
tap_end
