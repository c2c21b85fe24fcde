#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: deploy; needs: qemu-img
# subject: deploy/ha/vm-hook
# Which LUNs the VM hook asks about, and for how long.  Stand-ins: detourctl, except for
# "config", and the kernel's view of mounts and devices.
# tests/fault/ha/hook-devices.sh has the real ones.
set -u

TOP=$(realpath "$(dirname "$0")/../..")
# shellcheck source=tests/lib/tap.sh
. "$TOP/tests/lib/tap.sh"
dir=$(realpath "$(mktemp -d)") || exit 1
trap 'rm -rf "$dir"' EXIT
mkdir -p "$dir"/{bin,dev,run/detour,run/libvirt/storage,local,share,on-{a,b,ab,loop,btrfs,foreign,gfs}}
run=$dir/run/detour

cat >"$dir/detour.conf" <<END
[cluster]
name = lab
number = 7
[host h1]
number = 1
address = 127.0.0.1
[host h2]
number = 2
address = 127.0.0.2
[self]
host = h1
rundir = $run
ca = $dir/ca.pem
cert = $dir/cert.pem
key = $dir/key.pem
$(printf '[lun %s]\ndevice = /dev/mapper/%s\n%s\n' a a '' b b 'fence = drain' a-b ab 'reserve = never')
END
install /dev/stdin "$dir/bin/detourctl" <<END
#!/bin/sh
[ "\$1" != config ] || exec "$BUILD/detourctl" --config "$dir/detour.conf" config
echo "\$*" >>"$dir/asked"
[ "\$1" != settled ] || exec [ "\$(grep -c ^settled "$dir/asked")" -ge 3 ]
[ "\$1" != --json ] || [ -z "\${PHASE-}" ] || printf '        "route": {\n  "phase": "%s"\n' "\$PHASE"
[ "\$1" != gone ] || [ -z "\${BLOCKED-}" ] || { echo "\$BLOCKED"; exit 1; }
END
printf '#!/bin/sh\necho "$*" >>%s\n' "$dir/asked" | install /dev/stdin "$dir/bin/logger"
# The directory on-NAME is a file system on the device on-NAME.
install /dev/stdin "$dir/bin/findmnt" <<END
#!/bin/bash
case \$2:\${4-} in
TARGET:) printf '%s\n' / "$dir/on-a" "$dir/share/on-b" ;;
FSTYPE:*/on-btrfs/*) echo btrfs ;;
FSTYPE:*/on-gfs/*) echo gfs2 ;;
FSTYPE:*) echo xfs ;;
OPTIONS:*/logged) echo rw,logdev=/dev/sdx ;;
SOURCE:*) grep -o '/on-[a-z]*' <<<"\$4" || echo /local ;;
esac
END
install /dev/stdin "$dir/bin/lsblk" <<'END'
#!/bin/sh
case ${3##*/} in
on-a) echo dm-1 nbd1p2 nbd1 ;;
on-b | ublkb2) echo ublkb2 ;;
on-ab) echo dm-3 dm-2 md0 nbd1 ublkb2 sda1 sda ;;
on-btrfs | on-gfs) echo nbd1 ;;
on-loop) echo loop0 ;;
on-foreign) echo nbd12 ;;
local) echo sda2 sda ;;
*) exit 32 ;;
esac | tr ' ' '\n'
END
touch "$dir"/{nbd1,nbd1p2,ublkb2} "$dir"/{local,on-{a,b,ab,loop,btrfs,foreign,gfs}}/disk "$run"/plugin-{a-main,b-vm7}.sock
install -D /dev/null "$dir/btrfs/uuid/devices/on-btrfs"
touch "$dir/btrfs/uuid/devices/ublkb2"
ln -s ../nbd1 "$dir/dev/a"
ln -s ../nbd1p2 "$dir/dev/a-part2"
ln -s ../ublkb2 "$dir/dev/vm7"
sed "s|/dev/detour|$dir/dev|; s|/run/|$dir/run/|; s|/sys/fs/|$dir/|; s|/etc/detour|$dir/etc|
    s/^STOP_S=.*/STOP_S=900/; s|/sys/class/|$dir/|g
    s|/usr/libexec/detour|$dir/libexec|" "$TOP/deploy/ha/vm-hook" | install /dev/stdin "$dir/hook"

# hook DEVICES ARGUMENT...
hook() {
    : >"$dir/asked"
    PATH=${BROKEN-}$dir/bin:$PATH "$dir/hook" "${@:2}" <<<"<domain type='kvm'><devices>$1</devices></domain>"
}

# asks NAME LUNS DEVICES - a check: the start of a VM with these devices.
asks() {
    hook "$3" vm prepare begin -
    is "$1" "$(sed -En 's/^gone.* --lun //p; s/^gone.*/all/p' "$dir/asked")" "$2"
}

socket() {
    echo "<disk type='network'><driver type='${2-raw}'/><source protocol='nbd'>
        <host transport='unix' socket='$1'/></source></disk>"
}
file() { echo "<disk type='file'><driver name='qemu' type='${2-raw}'/><source file='$dir/$1'/></disk>"; }
volume() { echo "<disk type='volume'><source pool='$1' volume='$2'/></disk>"; }
image() { qemu-img create -q -f qcow2 "${@:2}" "$dir/$1" 1M; }

asks "a LUN's socket" a "$(socket "$run/a.fast")"
is "the route is needed to that LUN only" "$(grep can-host "$dir/asked")" "can-host --lun a"
asks "a LUN whose name contains two others" a-b "$(socket "$run/a-b.nbd")"
asks "the socket of a plugin for one VM" b "$(socket "$run/vm7.nbd")"
asks "vhost-user" b "<disk type='vhostuser'><source type='unix' path='$run/vm7.vhost'/></disk>"
ln -s "$run/b.fast" "$run/a.nbd"
asks "a link to a socket" b "$(socket "$run/a.nbd")"
asks "two disks" a,b "$(socket "$run/b.fast")$(file on-a/disk)"
asks "a local disk beside it" a "$(file local/disk)$(socket "$run/a.fast")"
asks "a local disk alone" '' "$(file local/disk)"
asks "a stack of devices over two LUNs" a,b "$(file on-ab/disk)"
asks "btrfs over two LUNs" a,b "$(file on-btrfs/disk)"
asks "a shared directory with a mount in it" b \
    "<filesystem type='mount'><source dir='$dir/share/'/></filesystem>"
asks "XML as a person may write it" a,b "<disk
	type=\"file\"><source	file = \"$dir/on-a/disk\"/></disk ><disk><source file='$dir/on-b/disk'/></disk>"

printf '<pool>\n  <target>\n    <path>%s</path>\n' "$dir/on-b" >"$dir/run/libvirt/storage/p.xml"
asks "a pool's volume" b "$(volume p disk)"

image on-b/base
image local/middle -b ../on-b/base -F qcow2
image on-a/top -b "$dir/local/middle" -F qcow2
asks "a backing chain that only the images name" a,b "$(file on-a/top qcow2)"
image local/header -o "data_file=$dir/on-b/data"
asks "an image's data file" b "$(file local/header qcow2)"
asks "a raw disk whose guest has written a header" a "$(file on-a/top)"
asks "a chain in the XML" a,b "<disk type='file'><source file='$dir/on-a/disk'/>
    <backingStore type='file'><format type='qcow2'/><source file='$dir/on-b/base'/></backingStore></disk>"

# untraced NAME DEVICES - beside a disk that can be traced.
untraced() { asks "all LUNs: $1" all "$(socket "$run/a.fast")$2"; }
untraced "a socket of no known plugin" "$(socket "$run/vm8.nbd")"
untraced "a socket elsewhere with a LUN's name" "$(socket "$dir/b.fast")"
untraced "an image behind a socket" "$(socket "$run/a.fast" qcow2)"
untraced "NBD over TCP" "<disk type='network'><source protocol='nbd'><host name='h'/></source></disk>"
untraced "a file server's socket" "<filesystem type='mount'><source socket='$dir/fs'/></filesystem>"
untraced "a path that does not exist" "$(file on-b/missing)"
untraced "a loop device" "$(file on-loop/disk)"
untraced "another program's nbd device" "$(file on-foreign/disk)"
untraced "an inactive pool" "$(volume q disk)"
untraced "a damaged image" "$(file on-b/disk qcow2)"
untraced "an argument for QEMU" "<qemu:arg value='file=/x'/>"
untraced "a disk as an argument for QEMU" "<qemu:arg value='-hdb'/><qemu:arg value='/x'/>"
touch "$dir/on-a/logged"
untraced "a file system with an external log" "$(file on-a/logged)"
qemu-img create -q -f vmdk -o subformat=monolithicFlat "$dir/on-a/split.vmdk" 1M
untraced "a VMDK image" "$(file on-a/split.vmdk vmdk)"
untraced "a disk that is passed as a descriptor" \
    "<disk type='file'><source file='$dir/local/disk' fdgroup='g'/></disk>"

asks "UEFI variables with a source of their own" a,b \
    "<nvram type='file'><source file='$dir/on-b/disk'/></nvram>$(socket "$run/a.fast")"
asks "a pool on Ceph" '' "$(echo "<pool type='rbd'>" >"$dir/run/libvirt/storage/r.xml" && volume r disk)"

for tool in awk cut find findmnt grep lsblk qemu-img sed sort tr; do
    install -D /dev/stdin "$dir/no-$tool/$tool" <<<$'#!/bin/sh\necho "$0: out of memory" >&2; exit 1'
    BROKEN=$dir/no-$tool: asks "all LUNs if $tool fails" all "$(file on-a/top qcow2)" 2>/dev/null
done

is "--luns lists them" "$(hook "$(file on-ab/disk)" --luns)" a,b
is "or none" "$(hook "$(file local/disk)" --luns)" @none
is "or all" "$(hook "$(file on-loop/disk)" --luns)" @all
is "--no-images reads no header" "$(hook "$(file on-a/top qcow2)" --luns --no-images)" a

# ---- stops ------------------------------------------------------------------

# stop NAME waits|leaves DEVICES - a check: a killed VM's stop, if the third "settled" succeeds.
stop() {
    hook "$3" vm release end destroyed
    is "$1" "$(grep -q 'may be in flight' "$dir/asked" && echo leaves || echo waits)" "$2"
}

PHASE=local stop "a stop waits for the plugin's writes" waits "$(socket "$run/a.fast")"
PHASE=queueing stop "without a route, it leaves them to the next start" leaves "$(socket "$run/a.fast")"
PHASE=queueing stop "but not with fence = drain" waits "$(socket "$run/b.fast")"
PHASE=queueing stop "or reserve = never" waits "$(socket "$run/a-b.fast")"
PHASE=queueing stop "or if it may be on such a LUN" waits "$(socket "$run/vm8.fast")"
stop "it then outlasts a plugin's restart too" waits "$(socket "$run/b.fast")"

install -D /dev/stdin "$dir/block/nbd1/queue/iostats" <<<1
echo 0 0 >"$dir/block/nbd1/inflight"
echo 2048 >"$dir/block/nbd1/size"
stop "a device without a plugin may hide a write" waits "$(file on-gfs/disk)"
echo 0 >"$dir/block/nbd1/size"
stop "one that was removed, as at a shutdown, has none" leaves "$(file on-gfs/disk)"

# ---- blocked starts ---------------------------------------------------------

export BLOCKED='peer h2, lun a: not clear: its proxy does not answer; start it
peer h3, lun a: not clear: its proxy does not answer; start it
peer h3, lun b: not clear: its proxy does not answer; start it
not clear: do not restart the VMs of a failed host'

# is_refused NAME VM LUN whole|short|none - a check: the start fails after that time limit.
is_refused() {
    local status
    hook "$(socket "$run/$3.fast")" "$2" prepare begin - 2>"$dir/said"
    status=$?
    is "$1" "$status $(sed -En 's/^gone.* --wait (60|300)s.*/whole/p; s/^gone.* --wait 1s.*/short/p' \
        "$dir/asked" | grep . || echo none)" "1 $4"
}

# date_series FIRST LAST - its refusals were so many seconds ago.
date_series() {
    local now
    now=$(cut -d . -f 1 /proc/uptime)
    sed -Ei "1s/ [-0-9]+ [-0-9]+ / $((now - $1)) $((now - $2)) /" "$dir/run/detour-vm-series"
}

is_refused "the first blocked start has the whole time limit" vm1 a whole
date_series 0 -60 # however slow this machine is
is_refused "the next VM on that LUN gets the same answer" vm2 a none
is "which gives one reason, and names all hosts" "$(<"$dir/said")" "${BLOCKED%%$'\n'*}
detour: VM vm2 is not started: old writes to its LUNs may be in flight on h2 h3"
hook "$(socket "$run/a.fast")" vm2 release end -
is "a refused VM has no writes to wait for" "$(<"$dir/asked")" ""
is_refused "a repeated start asks again" vm1 a short
date_series 0 -60
is_refused "so does a VM on another LUN" vm3 b short
date_series 11 11
is_refused "and one that comes a little later" vm4 b short
date_series 30 30
is_refused "a much later start has its own limit" vm1 a whole
date_series 700 0
is_refused "and so has one in an endless series" vm1 a whole
tap_end
