#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: deploy; needs: virsh
# The definitions that detour-move-vm writes, for VMs of libvirt's test driver.
# tests/fault/deploy/adoption.sh migrates real ones.
set -u

cd "$(dirname "$0")/../.." || exit 1
. tests/lib/tap.sh
PATH=$(realpath "${BUILD:-build}"):$PATH
dir=$(mktemp -d "${TMPDIR:-/tmp}/move-vm.XXXXXX") || exit 1
array_pid=
trap '[[ ! $array_pid ]] || kill "$array_pid"; rm -rf "$dir"' EXIT

# move DEVICE DISK [OPTION...] - the changed lines, for a VM with that disk.
move() {
    printf '%s\n' '[cluster]' name=c number=1 '[host a]' number=1 address=127.0.0.1 \
        '[self]' host=a "rundir=$dir" "statedir=$dir" '[lun vmstore]' "device=$1" \
        "fence=${fence-drain}" "${more-}" >"$dir/conf"
    echo "<node><domain type='test'><name>vm</name><memory>8192</memory>
        <os><type>hvm</type></os><devices>$2<target dev='sda' bus='scsi'/></disk>
        </devices></domain>${pool-}</node>" >"$dir/node.xml"
    deploy/detour-move-vm --config "$dir/conf" --connect "test://$dir/node.xml" \
        --dry-run "${@:3}" vm b
}

# gives NAME REGEX DEVICE DISK [OPTION...] - the new lines match, as one.
gives() {
    check "$1" grep -E -- "$2" <(move "${@:3}" 2>&1 | grep -v '^-' | tr -d '\n' | tr '"' "'")
}

driver="<driver name='qemu' type='raw' cache='none'/>"
url='iscsi://[2001:db8::1]:3261,192.0.2.1/iqn.2026-11.test:san/1'
# session LUN
session() {
    echo "<disk type='network'>$driver
        <source protocol='iscsi' name='iqn.2026-11.test:san/$1'><host name='192.0.2.1'/>
        <slices><slice type='storage' offset='512' size='1024'/></slices></source>"
}
socket="<disk type='network'>$driver<source protocol='nbd'>
    <host transport='unix' socket='$dir/vmstore.nbd'/></source>"

gives "an iSCSI session moves to the socket, with its slice" \
    "protocol='nbd'.*offset='512'.*socket='$dir/vmstore.nbd'" "$url" "$(session 1)"
gives "and pauses on errors" "error_policy='stop' rerror_policy='stop'" "$url" "$(session 1)"
gives "a policy that was chosen stays, also for reads" " error_policy='report'/>" "$url" \
    "$(session 1 | sed "s/cache=/error_policy='report' &/")"
gives "back, it takes the first portal" "test:san/1'.*name='2001:db8::1' port='3261'" \
    "$url" "$socket" --back
fence="pr" check_fails "not back without word from the plugin" "may be reserved" \
    move "$url" "$socket" --back
check_fails "another LUN of the target stays" "no disk" move "$url" "$(session 12)"
twin=$'[lun twin]\ndevice=iscsi://198.51.100.1/iqn.2026-11.test:san/1'
more=$twin gives "of two arrays with one target name, the portal decides" "twin.nbd'" \
    "$url" "$(session 1 | sed s/192.0.2.1/198.51.100.1/)"
gives "in any spelling" "vmstore.nbd'" "$url" \
    "$(session 1 | sed "s/'192.0.2.1'/'2001:DB8:0::1' port='3261'/")"
for portal in "'198.51.100.1'" "'192.0.2.1' port='3261'"; do
    check_fails "an unknown portal may be another array: $portal" "cannot tell which LUN" \
        move "$url" "$(session 1 | sed "s/'192.0.2.1'/$portal/")"
done
check_fails "not back to a name that differs between hosts" "can be another disk" \
    move /dev/mapper/mpathzz "$socket" --back
touch "$dir/image"
gives "a file loses its startupPolicy" "<source protocol='nbd'>" "$dir/image" \
    "<disk type='file'>$driver<source file='$dir/image' startupPolicy='mandatory'/>"
touch "$dir/vmstore.fast"
gives "the faster socket, where there is one" "vmstore.fast'" "$url" "$(session 1)"
gives "and back from it" "protocol='iscsi'" "$url" "${socket/.nbd/.fast}" --back
check_fails "a VM does not move twice" "no disk" move "$url" "$socket"
check_fails "an unknown VM" "failed to get domain" deploy/detour-move-vm \
    --config "$dir/conf" --connect test:///default nobody b
check_fails "two VMs" "unexpected argument b" move "$url" "$(session 1)" other

# back STATE-OF-B STATE-OF-C DESTINATION [IDENTITY-ON-B] - the exit status and the
# number of warnings, with a detourctl that reports those states.
back() {
    mkdir -p "$dir/reports"
    cat >"$dir/reports/detourctl" <<END
#!/bin/bash
# Anybody can forge the answer of detour-health.
[[ \${!#} != cluster ]] || exec echo '{"luns": [{"lun": "vmstore", "hosts": {"b": {"state": "local"}}}]}'
[[ " \$* " == *" can-host "* ]] || exec $(command -v detourctl) "\$@"
case \${!#} in a) set local 1 ;; b) set $1 ${4-1} ;; c) set $2 1 ;; esac
[[ \$1 != off ]] || exit 2
printf '{"plugins": [{"lun": "vmstore", "phase": "%s", "id": "%s"}]}' "\$@"
END
    chmod +x "$dir/reports/detourctl"
    move "$url" "$socket" --back &>/dev/null
    sed -i 's,^host=a,&\nca=/ca\ncert=/cert\nkey=/key,' "$dir/conf"
    printf '%s\n' '[host b]' number=2 address=127.0.0.2 '[host c]' number=3 \
        'address=127.0.0.3, 2001:db8::3' >>"$dir/conf"
    PATH=$dir/reports:$PATH deploy/detour-move-vm --config "$dir/conf" \
        --connect "test://$dir/node.xml" --dry-run --back vm "$3" >"$dir/said" 2>&1
    echo "$? $(grep -c warning "$dir/said")"
}
is "not back to a host without paths" "$(back redirected local b)" "2 0"
is "but to another one" "$(back queueing local qemu+tls://C.example.org/system)" "0 0"
is "which may be named by an address" "$(back queueing local 2001:db8::3)" "0 0"
is "an unknown name needs all hosts to be local" "$(back local queueing other)" "2 0"
is "not to a host with another LUN under that name" "$(back local local b 2)" "2 0"
is "a destination without detour is only a warning" "$(back off local b)" "0 1"

# back_while_pending - with a plugin that has not read the LUN's keys again.
back_while_pending() {
    PATH=$dir/pending:$PATH fence="pr" move "iscsi://127.1.200.1/iqn.2026-11.test:san/1" \
        "$socket" --back
}
mkdir "$dir/pending"
cat >"$dir/pending/detourctl" <<END
#!/bin/bash
[[ " \$* " == *" status "* ]] || exec $(command -v detourctl) "\$@"
echo '{"processes": [{"answer": {"lun_status": {"reservation": {"state": "pending"}}}}]}'
END
chmod +x "$dir/pending/detourctl"
truncate -s 4M "$dir/volume"
"${BUILD:-build}/tests/tools/array" --control "$dir/array" --target iqn.2026-11.test:san \
    --port 127.1.200.1:3260 "$dir/volume" 2>"$dir/array.log" &
array_pid=$!
check "back to a LUN that is not reserved yet" back_while_pending
check "the LUN is reserved" detourctl --config "$dir/conf" reserve --force vmstore
check_fails "not back, although the plugin has not noticed" "is reserved" back_while_pending
check_fails "and the reservation stays" "vmstore: reserved" \
    detourctl --config "$dir/conf" unreserve --dry-run vmstore

# A virsh whose migration takes a second to cancel, and gets Ctrl-C with its caller.
mkdir "$dir/bin"
cat >"$dir/bin/virsh" <<END
#!/bin/bash
[[ " \$* " == *" migrate "* ]] || exec $(command -v virsh) "\$@"
kill -INT \$PPID && sleep 1 && echo "cancelled: \$*" && exit 1
END
chmod +x "$dir/bin/virsh"
move "$url" "$(session 1)" &>/dev/null
PATH=$dir/bin:$PATH env --default-signal=INT deploy/detour-move-vm --config "$dir/conf" \
    --connect "test://$dir/node.xml" vm 2001:db8::2 >"$dir/said" 2>&1
is "Ctrl-C lets virsh cancel the migration" "$? $(grep -c ^cancelled "$dir/said")" "1 1"
check "an IPv6 destination" grep -qF 'qemu+ssh://[2001:db8::2]/system' "$dir/said"

truncate -s 4M "$dir/lun"
if loop=$(losetup --find --show --partscan "$dir/lun" 2>/dev/null); then
    exec 7<"$loop" && losetup --detach "$loop" # it goes when this script does
    ln -s "$loop" "$dir/link"
    block() { echo "<disk type='block' device='${2-disk}'>$driver<source dev='$1'/>"; }
    gives "a block device, by any name" "dev='/dev/detour/vmstore'" "$loop" "$(block "$dir/link")"
    gives "and back" "dev='$loop'" "$loop" "$(block /dev/detour/vmstore)" --back
    gives "back from the socket" "type='block'.*dev='$loop'" "$loop" "$socket" --back
    pool="<pool type='dir'><name>san</name><target><path>$dir</path></target>
        <volume><name>link</name><capacity>1</capacity></volume></pool>" \
        gives "a storage pool's volume" "type='block'.*<source dev='/dev/detour/vmstore'/>" "$loop" \
        "<disk type='volume'>$driver<source pool='san' volume='link'/>"
    check_fails "SCSI passthrough" "SCSI commands" move "$loop" "$(block "$loop" lun)"
    if addpart "$loop" 2 2048 2048 && [[ -b ${loop}p2 ]]; then
        gives "a partition" "dev='/dev/detour/vmstore-part2'" "$loop" "$(block "${loop}p2")"
        gives "a partition that is declared as a file" "'block'.*dev='/dev/detour/vmstore-part2'" \
            "$loop" "<disk type='file'>$driver<source file='${loop}p2'/>"
        gives "and back" "dev='$loop-part2'" "$loop" "$(block /dev/detour/vmstore-part2)" --back
    fi
fi
if holder=$(findmnt -nvo SOURCE -T "$dir") && [[ -b $holder ]]; then
    check_fails "an image in a file system on the LUN" "would keep using LUN vmstore directly" \
        move "$holder" "<disk type='file'>$driver<source file='$dir/image'/>"
fi

tap_end
