#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: root namespaces multipath lvm
# detourctl init on a made-up host, judged by the real multipath and lvm.
set -u

# shellcheck source=tests/lib/sysroot.sh
. "$(dirname "$0")/../lib/sysroot.sh"
# shellcheck source=tests/lib/sanitizer.sh
. "$TOP/tests/lib/sanitizer.sh"
sysroot_enter "$@"
CONF=$ROOT/etc/detour/detour.conf
HOSTS=(h1=192.0.2.1 h2=192.0.2.2)
export LVM_SYSTEM_DIR=$ROOT/etc/lvm LVM_SUPPRESS_FD_WARNINGS=1

init() { "$BUILD/detourctl" --sysroot "$ROOT" init "$@" </dev/null; }
apply() { init --yes "$@" >"$DIR/said" 2>&1 || fail "init $*" "$(<"$DIR/said")"; }
planned() { init --json --dry-run "${@:2}" | jq -c "$1"; }
files() { (cd "$ROOT" && find etc -type f -exec cksum {} + | sort); }
# values KEY - as detour reads them
values() {
    "$BUILD/detourctl" --config "$CONF" config |
        sed -n "s/^$1 = \(.*[^ ]\) *#.*/\1/p" | paste -sd '|'
}
# findings REGEX - of check, for a cluster of h1 alone, which needs no certificates.
findings() {
    sed -E '/^(ca|crl|cert|key|group) =/d; /^\[host h[^1]|^\[host h1[^]]/,/^$/d' "$CONF" >"$DIR/alone.conf"
    "$BUILD/detourctl" --config "$DIR/alone.conf" --sysroot "$ROOT" --json check |
        jq -r --arg regex "$1" '.findings[].text | select(test($regex + "|alone.conf"))'
}
lvm_findings() { findings 'LVM|^multipath'; }

# refused NAME REGEX ARGUMENT... - one line, status 2, and no file changes.
refused() {
    local before said status
    before=$(files)
    said=$(init --yes "${@:3}" 2>&1)
    status=$?
    if [[ $status == 2 && $said =~ $2 && $said != *$'\n'* && $(files) == "$before" ]]; then
        pass "refused: $1"
    else
        fail "refused: $1" "status $status: $said"
    fi
}

# ---- detour.conf -------------------------------------------------------------

printf '%s\n' '127.0.1.1 h1' '192.0.2.2 h2' '192.0.2.10 h10' >"$DIR/hosts"
echo 'hosts: files' >"$DIR/nsswitch.conf"
mount --bind "$DIR/hosts" /etc/hosts
mount --bind "$DIR/nsswitch.conf" /etc/nsswitch.conf
ip link add net type veth peer name other
ip address add 192.0.2.1/24 dev net
ip link set net up

sysroot_new
mapped dm-5 mpatha mpath-36001405000000000000000000000000b sdc
truncate -s 0 "$ROOT/dev/dm-5" && truncate -s 32M "$ROOT/dev/dm-5"
mapped dm-0 boot mpath-3600c sda
mapped dm-1 boot-part2 part2-mpath-3600c dm-0
mapped dm-2 system-root LVM-x dm-1
put /proc/mounts '/dev/mapper/system-root / ext4 rw 0 0'

init h1 h2 h10 >"$DIR/said" 2>&1
is "without a terminal or --yes nothing is written" "$? $(files)" "1 "
check "but the diff is shown" grep -qx '+\[lun vmstore\]' "$DIR/said"
init --dry-run h1 h2 h10 >/dev/null
is "nor in a dry run" "$? $(files)" "0 "
if command -v script >/dev/null; then
    ask() {
        script -qec "'$BUILD/detourctl' --sysroot '$ROOT' init h1 h2 h10" /dev/null \
            <<<"$1" >/dev/null
    }
    ask n
    is "nor when the answer is no" "$? $(files)" "1 "
    ask y
    check "yes writes it" test -s "$CONF"
fi
rm -rf "${ROOT:?}"/etc/{detour,multipath}
umask 077
apply h10 h2 h1
is "addresses are found, this host's by the route" "$(values address)" \
    "192.0.2.1|192.0.2.2|192.0.2.10"
is "the host is known by its name" "$(values host)" h1
is "every multipath device but the boot disk is a LUN" "$(values wwid)" \
    "36001405000000000000000000000000b|$WWID"
is "only a blank LUN is reserved by itself" "$(values reserve)" "auto|manual"
is "the driver is chosen by the kernel" "$(values driver)" "auto|auto"
is "detour-health can read the file" "$(stat -c %a "$CONF" "${CONF%/*}" | xargs)" "644 755"
is "check accepts the multipath settings" "$(lvm_findings)" ""
is "a second run changes nothing" "$(planned .changes h1 h2 h10)" false
mv "$CONF" "$DIR/first"
put /sys/class/block/dm-5/dm/name mpathb
hostname h2
apply h1=192.0.2.1 h2 h10
check "another host writes the same file" cmp "$CONF" "$DIR/first"
hostname h1

printf '# mine' >>"$CONF"
cp "$CONF" "$DIR/first"
refused "the boot LUN" 'file system /, which is needed' boot=/dev/mapper/boot
mapped dm-6 boot-part3 part3-mpath-3600c dm-0
refused "another partition of it" 'file system /, which is needed' x=/dev/mapper/boot-part3
put /proc/mounts '/dev/mapper/system-root /srv ext4 rw 0 0'
refused "a command that numbers a new host's file differently" 'name only the new hosts' \
    h1 h2 h10 a0=192.0.2.4
refused "also if it leaves out a host" 'name only the new hosts' h1 h10 h11=192.0.2.4
is "one that numbers it alike works" "$(planned .changes h1 h2 h10 h11=192.0.2.4)" true
check "naming only the new host says what to do there" \
    grep -q 'Copy .* to each new host' <(planned .notes a0=192.0.2.4)
apply a0=192.0.2.4,2001:db8::4 /dev/mapper/vmstore ocfs=/dev/mapper/boot
check "additions leave the old text alone" \
    cmp -n "$(stat -c %s "$DIR/first")" "$CONF" "$DIR/first"
is "a new host takes the next number" "$(values number)" "1|1|2|3|4"
is "a LUN is added once" "$(grep -c '^\[lun' "$CONF")" 3

refused "another address" 'other addresses' h2=192.0.2.9
refused "another cluster" 'belongs to the cluster' --cluster other
refused "a second name for a LUN" 'already the LUN vmstore' twin=/dev/dm-3
refused "an unknown LUN to undo" 'no \[lun nope\]' --undo nope
rm "$ROOT/dev/dm-5"
refused "a LUN whose device is missing" 'does not exist'
echo nonsense >>"$CONF"
refused "a broken file" 'detour.conf:[0-9]+'
iconv -t UTF-16 "$DIR/first" >"$CONF"
refused "UTF-16" 'UTF-8'

sysroot_new
refused "no hosts" 'name all hosts'
refused "an unknown host" 'h9=ADDRESS' h1 h2 h9
refused "an address for a name" 'NAME=ADDRESS' h1 192.0.2.2
refused "a bad address" 'invalid' h1=192.0.2.1 h2=192.0.2.300
refused "an empty address" 'not an IP address' h1 h2=
refused "a bad name" 'not a valid' h1 h2 'a]b=/dev/mapper/vmstore'
refused "a host twice" twice h1 h2 h2
refused "a cluster without this host" "host name 'h1'" h2 h10
refused "one path of a multipath device" 'one path' "${HOSTS[@]}" x=/dev/sdb
refused "a missing device" 'does not exist' "${HOSTS[@]}" /dev/mapper/nope
refused "a directory" 'is a directory' "${HOSTS[@]}" x=/dev/mapper
for address in 0.0.0.0 :: 224.0.0.1 ff02::1; do
    refused "the address $address" 'cannot connect' "${HOSTS[@]}" "h3=$address"
done

ip link add virbr0 type bridge
ip address add 192.168.122.1/24 dev virbr0
ip link set virbr0 up
printf '%s\n' '192.0.2.1 h1' '192.168.122.1 h1' '192.0.2.2 h2' >"$DIR/hosts"
put /etc/corosync/corosync.conf 'nodelist {\r\n node {\r\n\t#ring0_addr: h1\r\n\tring0_addr: h2\r\n }\r\n}'
apply h1 h2
is "an address that no peer reaches is left out" "$(values address)" "192.0.2.1|192.0.2.2"
check "init warns of Corosync's network" grep -q '^192.0.2.2 is also on Corosync' "$DIR/said"
put /etc/corosync/corosync.conf 'ring0_addr: 192.0.2.1'
check "and so does check" grep -q '^192.0.2.1 is also on Corosync' <(findings Corosync)
put /etc/corosync/corosync.conf 'ring0_addr: 198.51.100.2\nring1_addr: 192.0.2.2'
is "its second link is no risk" "$(planned '.notes | map(select(test("Corosync")))')" "[]"
put /proc/sys/kernel/osrelease 6.12.57+deb13-amd64
put /lib/modules/6.12.57+deb13-amd64/kernel/drivers/block/ublk_drv.ko.xz module
check "the plan tells of the faster driver, and its price" \
    grep -q 'selects nbd.*driver = ublk, unless a LUN must grow' <(planned .notes /dev/mapper/vmstore)
sysroot_new

# The Ansible role writes the file itself, and has init judge it.
written() {
    apply "${HOSTS[@]}" /dev/mapper/vmstore
    sed -i "s,^device = .*,device = $1,; ${2-/^wwid/d}" "$CONF"
}
link /dev/mapper/mpatha dm-3
for device in /dev/dm-3 /dev/mapper/mpatha; do
    written $device
    refused "$device in the file" 'another host'
    check "but --undo works" init --yes --undo
    rm "$CONF"
done
written /dev/sdb
refused "one path in the file" 'one path'
rm "$CONF"
written /dev/mapper/mpatha ''
check "a WWID makes such a name safe" init --dry-run

sysroot_new
put /etc/multipath.conf 'defaults {\n reservation_key file\n}'
refused "reservation_key" reservation_key "${HOSTS[@]}"

# ---- multipath's drop-ins ------------------------------------------------------

multipath_settings() {
    # shellcheck disable=SC2016
    unshare --mount sh -c 'mount --bind "$1/etc" /etc && multipath -t' - "$ROOT" 2>/dev/null
}
in_effect() {
    multipath_settings |
        sed -En '/^multipaths/,/^}/s/^\s*(alias|no_path_retry) //p' | tr -d '"' | sort -u | xargs
}
for name in detour pve-multipath zz-detour zzz; do
    sysroot_new
    put "/etc/multipath/conf.d/$name.conf" \
        "multipaths {\n multipath {\n  wwid $WWID\n  alias vmstore\n  no_path_retry queue\n }\n}"
    before=$(files)
    apply "${HOSTS[@]}"
    is "another's $name.conf keeps its alias, and queues no more" "$(in_effect)" "fail vmstore"
    apply --undo
    is "--undo leaves it" "$(files | grep -v etc/detour/)" "$before"
done
sysroot_new
put /etc/multipath/conf.d/detour.conf '# Written by detourctl init, which replaces this file.'
apply "${HOSTS[@]}"
is "the drop-in of 0.2.0 is replaced" "$(ls "$ROOT/etc/multipath/conf.d")" zz-detour.conf

# keeps NAME VENDOR MULTIPATH.CONF DEV_LOSS_TMO - what init adds for that array
keeps() {
    sysroot_new
    put /sys/class/block/sdb/device/vendor "$2"
    put /etc/multipath.conf "$3"
    apply "${HOSTS[@]}"
    is "dev_loss_tmo: $1" "$(multipath_settings | sed -n '/product "^Array\$"/,/}/p' |
        awk '$1 == "dev_loss_tmo" { print $2 }' | xargs) $(planned .changes)" "$4 false"
}
keeps "a built-in no_path_retry 12" LIO-ORG '' 60
keeps "the LUN's own queue" ACME \
    "multipaths {\n multipath {\n  wwid $WWID\n  no_path_retry queue\n }\n}" infinity
rm "$ROOT/sys/class/block/dm-3/slaves/sdb"
is "it stays while the paths are gone" "$(planned .changes)" false
keeps "a longer one is not lowered" LIO-ORG 'defaults {\n dev_loss_tmo 600\n}' ''
keeps "an array that does not queue needs none" ACME '' ''
keeps "overrides cannot be beaten" LIO-ORG 'overrides {\n dev_loss_tmo 20\n}' ''
is "which is noted" "$(planned '.notes | any(test("dev_loss_tmo .* is 20"))')" true

# A multipath that reads no drop-ins.
mkdir "$DIR/bin"
printf '#!/bin/sh\nprintf "defaults {\\n\\tno_path_retry queue\\n}\\n"\n' >"$DIR/bin/multipath"
chmod +x "$DIR/bin/multipath"
sysroot_new
PATH=$DIR/bin:$PATH check_fails "a setting without effect is no success" \
    'applied, but .*does not show no_path_retry fail' init --yes "${HOSTS[@]}"
is "and leaves no file behind" "$(files)" ""

# ---- LVM filters -------------------------------------------------------------

# filtered NAME LVM.CONF [LVMLOCAL.CONF] - init sets LVM up, and takes it back.
filtered() {
    local before
    sysroot_new
    put /etc/lvm/lvm.conf "$2"
    [[ ! ${3-} ]] || put /etc/lvm/lvmlocal.conf "$3"
    before=$(files)
    apply "${HOSTS[@]}"
    is "$1: LVM stays as it is without the device" "$(files | grep lvm)" "$before"
    detour_device nbd1000
    apply
    is "$1: LVM uses the device, without a warning" \
        "$(lvm_findings && lvm config 2>&1 >/dev/null)" ""
    check "$1: udev keeps the multipath device from autoactivation" \
        grep "mpath-$WWID.*detour_member" "$ROOT/etc/udev/rules.d/68-detour-lvm.rules"
    rm -r "$ROOT/sys/block"
    is "$1: that holds while the device is missing" "$(planned .changes)" false
    apply --undo
    is "$1: --undo restores the files" "$(files | grep -v detour/)" "$before"
}
filtered "no filter" 'config {\n}\ndevices {\n\t# global_filter = [ "r|.*|" ]\n}'
filtered "an empty lvm.conf" '\c'
filtered "Proxmox VE" 'devices {
 global_filter=["r|/dev/zd.*|","r|/dev/rbd.*|","r|/dev/nbd.*|"]\n}'
filtered "accept all" 'devices { global_filter = [ "r|/dev/zd.*|", "a|.*|" ] }'
filtered "an accept list, with CRLF" \
    'devices {\r\n filter =\r\n [ "a|^/dev/mapper/vm|",\r\n "r|.*|" ]\r\n}\r'
filtered "lvmlocal.conf" 'devices { global_filter = [ "r|a|" ] }' \
    'devices { global_filter = [ "r|/dev/nbd|" ] }'

sysroot_new
detour_device nbd1000
put /etc/lvm/lvm.conf 'devices {\n\tglobal_filter = [ "r|zd|" ]\n}'
put /etc/udev/rules.d/68-detour-lvm.rules '# mine'
refused "udev rules that init did not write" 'rename it' "${HOSTS[@]}"
rm -r "$ROOT/etc/udev"
apply "${HOSTS[@]}"
cp "$ROOT/etc/lvm/lvm.conf" "$DIR/one-line"
for edit in 's/global_filter.*/global_filter = [ "r|rbd|" ]/' 's/global_filter/# &/'; do
    sed "$edit" "$DIR/one-line" >"$ROOT/etc/lvm/lvm.conf"
    check "lvm.conf stays valid after $edit" lvm config --config 'log { verbose = 0 }'
    is "and lvmlocal.conf keeps LVM on detour" "$(lvm_findings)" ""
done
put /etc/lvm/lvm.conf 'devices { filter = [ "r|later|" ] }'
check "it hides no filter of lvm.conf" grep -q 'detour.*later' <(lvm config --mergedconfig devices/filter)
rm "$ROOT/etc/lvm/lvmlocal.conf"
check "check reports the loss of both" grep -q 'no failover' <(lvm_findings)
sed 's/\[ \(.*\), "r|zd|"/[\n\t\t\1, # detourctl init\n "r|zd|"/' "$DIR/one-line" >"$ROOT/etc/lvm/lvm.conf"
apply
check "the three lines of 0.2.0 become one" cmp "$DIR/one-line" "$ROOT/etc/lvm/lvm.conf"
put /usr/lib/dracut/modules.d/90lvm/module-setup.sh ""
put /usr/bin/dracut ""
is "dracut's initramfs is rebuilt" "$(planned '.next[-1][0]' --undo)" '"dracut"'

sysroot_new
detour_device ublkb0 2
mapped dm-4 vmstore-part2 "part2-mpath-$WWID" dm-3
mapped dm-9 my--vg-db LVM-x dm-4
put /etc/lvm/lvm.conf 'devices { filter = [ "a|.*|" ] global_filter = [ "a|.*|" ] }'
refused "two filters that accept all" 'both accept' "${HOSTS[@]}"
put /etc/lvm/lvm.conf 'devices { global_filter = [ '
refused "a broken lvm.conf" '/etc/lvm: lvm failed' "${HOSTS[@]}"
mknod "$DIR/null" c 1 3 && ln -sf "$DIR/null" "$ROOT/etc/lvm/lvm.conf" &&
    refused "an lvm.conf that is a device" 'lvm.conf' "${HOSTS[@]}"
rm "$ROOT/etc/lvm/lvm.conf"
put /proc/mounts '/dev/mapper/my--vg-db / ext4 rw 0 0\n/dev/mapper/my--vg-db /srv ext4 rw 0 0'
refused "a volume with the root file system" 'file system /, which is needed' \
    "${HOSTS[@]}" /dev/mapper/vmstore
put /proc/mounts '/dev/mapper/my--vg-db /srv ext4 rw 0 0'
check "another mounted volume needs _netdev" \
    grep -q '/srv.*_netdev' <(planned .notes "${HOSTS[@]}" /dev/mapper/vmstore)
rm "$ROOT/proc/mounts"
is "active volumes are to be moved" "$(planned '.next[-1]' "${HOSTS[@]}")" \
    '["vgchange","--refresh","my-vg"]'
apply "${HOSTS[@]}"
is "a physical volume on a partition, with ublk" "$(lvm_findings)" ""

# The volume is on detour's device now.  A real plugin's LUN is missing at first.
mapped dm-9 my--vg-db LVM-x ublkb0p2
route_is() {
    for _ in {1..300}; do
        "$BUILD/detourctl" --rundir "$ROOT/run/detour" --json status 2>&1 |
            jq -e --arg is "$1" '.processes[0].answer.route.phase == $is' &>/dev/null && return
        sleep 0.1
    done
    return 1
}
label dm-4 "${PV_UUID//[-Q]/}x"
refused "moving volumes to another physical volume" 'does not hold that physical volume' --undo
label dm-4 "${PV_UUID//-/}"
put /sys/class/block/ublkb0p2/size 2048
refused "or to a partition that has not grown" 'is smaller' --undo
put /sys/class/block/dm-4/size 2048
cp "$ROOT/etc/lvm/lvm.conf" "$DIR/kept"
put /etc/lvm/lvm.conf 'devices { global_filter = [ "r|/dev/mapper/|" ] }'
refused "or to a device that the site's filter rejects" 'is rejected' --undo
put /etc/lvm/lvm.conf "devices { global_filter = [ \"a|lvm-pv-uuid-$PV_UUID|\", \"r|.*|\" ] }"
check "a filter by the physical volume's UUID is no obstacle" init --dry-run --undo
cp "$DIR/kept" "$ROOT/etc/lvm/lvm.conf"
is "--undo warns without a plugin" "$(planned '.notes | length' --undo)" 1
sed "s,/tmp/detour-try,$ROOT/run/detour,; s/lun disk/lun vmstore/" \
    "$TOP/deploy/examples/try.conf" >"$DIR/plugin.conf"
LAB_DIR=$DIR sanitizer_wrap
"${LAB_WRAP[@]}" nbdkit --exit-with-parent --unix "$DIR/nbd" \
    "$BUILD/nbdkit-detour-plugin.so" config="$DIR/plugin.conf" \
    lun=vmstore 2>"$DIR/plugin.log" &
check "a plugin without paths" route_is queueing
refused "moving volumes to paths that are down" 'route is queueing' --undo
truncate -s 16M "$ROOT/run/detour/disk"
check "its paths return" route_is local
is "then the volumes move back" "$(planned '[.next[-1][0], .notes]' --undo)" '["vgchange",[]]'
kill $! && wait $!
ip link set lo up
"$BUILD/tests/tools/array" --control "$DIR/array" --target iqn.2026-11.test:init \
    --port 127.1.201.1:3260 "$ROOT/run/detour/disk" 2>"$DIR/array.log" &
array_pid=$!
sed -i 's,^device *=.*,device = iscsi://127.1.201.1/iqn.2026-11.test:init/1,; s/^fence *=.*/fence = pr/' \
    "$DIR/plugin.conf"
check "a LUN is reserved" "$BUILD/detourctl" --config "$DIR/plugin.conf" reserve --force vmstore
echo 'reserve = never' >>"$DIR/plugin.conf"
"${LAB_WRAP[@]}" nbdkit --exit-with-parent --unix "$DIR/nbd-never" \
    "$BUILD/nbdkit-detour-plugin.so" config="$DIR/plugin.conf" \
    lun=vmstore 2>"$DIR/plugin.log" &
check "its plugin has reserve = never" route_is local
check "--undo still warns of that reservation" grep -q 'is reserved' <(planned .notes --undo)
apply --undo
check "--undo removes an lvm.conf that init created" test ! -e "$ROOT/etc/lvm/lvm.conf"
kill $! && wait $!
kill "$array_pid" && wait "$array_pid"

sysroot_new
detour_device nbd1000
put /etc/lvm/lvm.conf 'devices { global_filter = [ "a|^/dev/sda|", "r|.*|" ] }'
is "a volume group that the host ignores stays ignored" \
    "$(planned '[.files[].path | select(test("lvm"))]' "${HOSTS[@]}")" "[]"

rules=$ROOT/etc/udev/rules.d/68-detour-lvm.rules
put /dev/nbd1000 ""
is "and so does an empty LUN" "$(planned '[.files[].path | select(test("lvm"))]' "${HOSTS[@]}")" "[]"
put /etc/lvm/lvm.conf 'devices { global_filter = [ "r|/dev/nbd.*|" ] }'
apply "${HOSTS[@]}"
label nbd1000 "${PV_UUID//-/}"
is "an empty LUN that LVM accepts is on detour once it is a physical volume" \
    "$(findings 'LVM finds')" ""
apply
check "the next run hides its snapshots from autoactivation" grep "!=.*$PV_UUID.*detour_member" "$rules"
# shellcheck disable=SC2016
DESTDIR=$DIR/initramfs unshare --mount sh -c 'mount --bind "$1/etc" /etc && "$2"' - \
    "$ROOT" "$TOP/deploy/initramfs/detour"
check "also in the initramfs" cmp "$rules" "$DIR/initramfs${rules#"$ROOT"}"
label nbd1000 'a"bcdefghijklmnopqrstuvwxyz01234'
apply
is "a malformed UUID gets no rule" "$(grep -c 'ID_FS_UUID}==' "$rules")" 0
rm "$ROOT/dev/nbd1000" && mkdir "$ROOT/dev/nbd1000"
refused "a device that cannot be read" 'cannot read /dev/detour/vmstore'
check "but --undo works" init --yes --undo

sysroot_new
detour_device nbd1000
put /etc/lvm/lvm.conf 'devices { scan = [ "/dev/disk/by-id" ] }'
refused "scan without detour's directory" 'add "/dev/detour" to scan' "${HOSTS[@]}"
put /etc/lvm/lvm.conf 'devices { scan = [ "/dev/mapper", "/dev/detour" ] }'
refused "scan without the name that the filter rejects" 'add "/dev/disk/by-id" to scan' "${HOSTS[@]}"
put /etc/lvm/lvm.conf 'devices { scan = [ "/dev/disk/by-id/", "/dev/detour" ] }'
apply "${HOSTS[@]}"
is "scan with both" "$(lvm_findings)" ""

# ---- a devices file ----------------------------------------------------------

put /etc/lvm/lvm.conf 'devices { use_devicesfile = 1 search_for_devnames = "all" }'
put /etc/lvm/devices/system.devices "IDTYPE=mpath_uuid IDNAME=mpath-$WWID"
is "the new entry is added before the old one goes" \
    "$(planned '[.commands[] | .[0], .[3]]' "${HOSTS[@]}")" '["lvm","--adddev","lvm","--deldev"]'
mkdir "$DIR/failing"
install /dev/stdin "$DIR/failing/lvm" <<END
#!/bin/sh
[ \$1 = lvmdevices ] || exec $(command -v lvm) "\$@"
echo \$3 \$4 >>$DIR/entries
[ \$4 = /dev/detour/vmstore ]
END
before=$(files)
PATH=$DIR/failing:$PATH check_fails "the second command fails" 'All changes were reverted' init --yes
is "the files are as they were" "$(files)" "$before"
is "the entry that was added is removed again" "$(grep /dev/detour "$DIR/entries" | xargs)" \
    "--adddev /dev/detour/vmstore --deldev /dev/detour/vmstore"
put /etc/lvm/devices/system.devices "IDTYPE=devname IDNAME=/dev/nbd1000"
apply "${HOSTS[@]}"
check "udev keeps the multipath device from autoactivation" \
    grep "mpath-$WWID.*detour_member" "$ROOT/etc/udev/rules.d/68-detour-lvm.rules"
is "LVM does not search all devices" \
    "$(lvm config --mergedconfig devices/search_for_devnames)" 'search_for_devnames="auto"'
if lvm config --typeconfig default devices/device_ids_refresh &>/dev/null; then
    is "nor after a change of the mainboard" \
        "$(lvm config --mergedconfig devices/device_ids_refresh)" device_ids_refresh=0
fi
is "LVM warns of nothing" "$(lvm_findings && lvm formats 2>&1 >/dev/null)" ""
put /usr/lib/dracut/modules.d/90lvm/module-setup.sh ""
put /usr/bin/dracut ""
for line in 'ro rd.auto 1' 'rd.auto=1 rd.lvm.vg=system 0' 'rd.auto=0 0'; do
    put /proc/cmdline "${line% *}"
    is "dracut with ${line% *}" "$(planned '.notes | map(select(test("rd.auto"))) | length')" "${line##* }"
done
rm -r "$ROOT/sys/block"
is "also while the device is missing" "$(planned .changes)" false
check "--undo then names the entry to add" grep -q "yes --adddev .*$WWID" <(planned .notes --undo)

# ---- guests' disks -----------------------------------------------------------

hiding=$ROOT/etc/udev/rules.d/61-detour-hidden.rules
SKIP='defaults {\n skip_kpartx yes\n}'
exposed() { findings 'hides the contents' | grep -o '/dev/detour/[^ ]*'; }

# stays_hidden NAME MULTIPATH.CONF FILTER [PARTITION]
stays_hidden() {
    local before
    sysroot_new
    put /etc/multipath.conf "$2"
    put /etc/lvm/lvm.conf "devices { global_filter = [ $3 ] }"
    before=$(files)
    apply "${HOSTS[@]}"
    check "$1: udev has its rule before the device exists" grep detour/vmstore "$hiding"
    detour_device nbd1000 "${4-}"
    link /dev/detour/vmstore nbd1000
    is "$1: LVM ignores the guest's volumes" "$(findings 'LVM|hides')" ""
    is "$1: the next run does not adopt them" "$(planned .changes)" false
    apply --undo
    is "$1: --undo restores the files" "$(files | grep -v detour/)" "$before"
    put /etc/multipath/conf.d/zz-detour.conf '# Written by detourctl init, which replaces this file.'
    is "$1: check reports what 0.4.0 has left" "$(exposed)" "/dev/detour/vmstore${4:+-part$4}"
}
stays_hidden "a rejected LUN" '' '"r|/dev/mapper/vmstore|"'
is "init does not hide a group that may have been moved by hand" \
    "$(planned '[any(.files[]; .diff | contains("vmstore)$")), any(.notes[]; test("host needs"))]')" '[false,true]'
stays_hidden "rejected partitions that do not exist yet" '' '"r|/dev/mapper/vmstore-part|"' 1
stays_hidden "skip_kpartx and an accept for detour" "$SKIP" '"a|^/dev/detour/|"' 1
stays_hidden "skip_kpartx and accept all" "$SKIP" '"a|.*|"' 1
stays_hidden skip_kpartx "$SKIP" '"r|zd|"' 1

mapped dm-9 guest-root LVM-x nbd1000p1
is "volumes that are already active are neither hidden nor adopted" \
    "$(planned '[any(.files[]; .path | test("lvm|hidden")), any(.notes[]; test("vgchange -an"))]')" '[false,true]'
rm -r "$ROOT/sys/class/block/nbd1000p1/holders"
put /etc/multipath.conf ''
apply
put /etc/multipath.conf "$SKIP"
is "a group that an earlier init has adopted stays" "$(planned .changes)" false
is "and check reports it" "$(exposed)" /dev/detour/vmstore-part1
apply --undo vmstore
apply
is "its advice for a guest's disk works" "$(exposed)$(grep -c vmstore "$hiding")" 1
sed -i 's,"r|zd|",&\, "a|^/dev/detour/vmstore-part1$|",' "$ROOT/etc/lvm/lvm.conf"
apply
is "so does that for the host's" "$(findings 'LVM|hides')$(ls "${rules%/*}")" "${rules##*/}"

sysroot_new
for n in 1 2; do
    mapped dm-1$n vmstore-part$n "part$n-mpath-$WWID" dm-3
done
put /etc/lvm/lvm.conf 'devices { global_filter = [ "r|/dev/mapper/vmstore-part2|" ] }'
apply "${HOSTS[@]}"
for n in 1 2; do detour_device ublkb0 $n; done
apply
is "one partition is the host's, and one a guest's" "$(findings 'LVM|hides')$(grep -o 'KERNEL[^,]*' "$hiding")" \
    'KERNEL=="*p2"'

# ---- libvirt's pools ---------------------------------------------------------

pool() { put "/$1/libvirt/storage/$2.xml" "<pool type='logical'>\n<device path='$3'/>\n</pool>"; }
fixed() { planned '[.next[] | select(.[0] == "detour-fix-pool")[1]]'; }
pool etc defined /dev/mapper/vmstore-part1
pool run running /dev/dm-11
pool etc local /dev/sdb
pool etc new /dev/detour/vmstore-part1
is "init names the pools on the LUN's own device" "$(fixed)" '["defined","running"]'
is "so does check" "$(findings 'libvirt pool' | cut -d ' ' -f 4 | xargs)" "defined running"
check "--undo names those on detour's" grep "detour-fix-pool 'new'" <(planned .notes --undo)

tap_end
