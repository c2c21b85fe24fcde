#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# One lab of make harm: three hosts on LUN 1 of the test array, and the control on
# LUN 2.  It stays up for many seeds, because kernels are slow to boot.
#
#   LAB_BACKEND=iscsi|kernel lab.sh FD
#
# seed.py takes its jobs from the socket FD.  It has this shell run the functions
# that move cables, one per line.
LAB_CONTROL=plain
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$LAB_TOP/tests/array/san.sh"
LAB_LUN_SIZE=6G ARRAY_VOLUMES=3
# shellcheck disable=SC2034 # kernel.sh reads it
KERNEL_POLLING='' # multipathd's default, as in the manual and on the control
# shellcheck disable=SC2034 # likewise
KERNEL_PRELOAD=$BUILD/tests/tools/fastclock.so

# configure SWITCH-LIMIT - the default timers, but a short hold-down.
configure() {
    local h deep
    LAB_LUN_CONFIG=$'failback_after = 1s\nfailback_max = 2s\nfailback_jitter = 100ms'
    LAB_LUN_CONFIG+=$'\nswitch_limit = '$1
    for h in "${LAB_HOSTS[@]}"; do
        # Host c has the ordinary kind of ublk device.  Only that kind can have several threads.
        deep=${KERNEL_UBLK:+${h#c}}
        [[ ! ${LAB_UBLK_THREADS-} ]] || deep=
        LAB_UBLK_DEEP=$deep host_config "$h"
    done
}

# cut HOST NETWORK..., mend HOST NETWORK...
cut() { printf "link set $1-%s nomaster\\n" "${@:2}" | ip -batch -; }
mend() {
    local n
    for n in "${@:2}"; do echo "link set $1-$n master $n"; done | ip -batch -
}

# drop_sessions HOST|all NETWORK... - the array resets these connections.
drop_sessions() {
    local n filter=()
    for n in "${@:2}"; do
        filter+=(or dst "$(address "${1/all/san}" "$n")$([[ $1 != all ]] || echo /24)")
    done
    in_host san ss -K "${filter[@]:1}" >/dev/null
}

# jam HOST NETWORK... - frames to the host queue up, and TCP resets to it are lost.
jam() {
    local n
    nft "add table bridge jam; add chain bridge jam resets { type filter hook forward priority 0; }"
    for n in "${@:2}"; do
        nft "add rule bridge jam resets ip daddr $(address "$1" "$n") tcp flags rst drop"
        tc qdisc add dev "$1-$n" root tbf rate 1kbit burst 1600 limit 4000000
    done
}

# deliver HOST NETWORK... - the queued frames arrive with the next one.
deliver() {
    local n
    for n in "${@:2}"; do
        tc qdisc change dev "$1-$n" root tbf rate 1gbit burst 4000000 limit 4000000
    done
}

unjam() {
    local n
    for n in "${@:2}"; do tc qdisc del dev "$1-$n" root; done
    nft delete table bridge jam
}

# boot HOST - power_on, without waiting.
boot() {
    mkdir -p "$LAB_RUN/$1"
    if has_kernel "$1"; then
        kernel_boot "$1"
    else # it gets new MAC addresses
        machine_up "$1" san1 san2 net1 net2 && ip -all netns exec ip neigh flush all
    fi
}

# root_up HOST - in memory, because a slow local disk would be a fault that the control
# does not have.  btrfs, where possible, needs free space even to overwrite a file.
root_up() {
    local root=/run/root-$1
    mkdir -p "$root" "$LAB_DIR/$1/state" && truncate -s 128M "$root.img" || return
    { mkfs.btrfs -q "$root.img" && mount -o loop "$root.img" "$root"; } &>/dev/null ||
        mount -t tmpfs -o size=16M root "$root" || return
    mkdir "$root/state" && mount --bind "$root/state" "$LAB_DIR/$1/state"
}

# fill_root HOST, free_root HOST - each sync can free a little more.
fill_root() {
    local size spare=$LAB_DIR/$1/state/@ballast
    # A kernel host sees hostfs instead of btrfs, so its proxy sets no space aside.
    if has_kernel "$1" && [[ $(stat -f -c %T "/run/root-$1") == btrfs ]]; then
        mkdir -p "$spare" && head -c 1M /dev/urandom | tee "$spare"/{1..31} >"$spare/0"
        sync -f "$spare"
    fi
    for size in 1M 4k 4k 4k; do
        dd if=/dev/zero "of=/run/root-$1/ballast" bs=$size oflag=append conv=notrunc 2>/dev/null
        sync -f "/run/root-$1"
    done
}
free_root() { rm "/run/root-$1/ballast" && sync -f "/run/root-$1"; }

trap 'umount -l "$LAB_DIR"/*/state; rm -rf "$LAB_DIR"' EXIT
for h in "${LAB_HOSTS[@]}"; do
    root_up "$h" || lab_failed "no file system for $h"
done
lab_up
# A real array has processors of its own.  Without root this fails, and changes nothing.
renice -n -15 "${LAB_PID[array]}" &>/dev/null

mkfifo "$LAB_DIR/commands" "$LAB_DIR/done"
export LAB_BACKEND LAB_DIR LAB_RUN LAB_TOP KERNEL_DEVICE
python3 -B "$LAB_TOP/tests/harm/seed.py" "$1" "${LAB_WRAP[@]}" \
    >"$LAB_DIR/commands" <"$LAB_DIR/done" &
exec {commands}<"$LAB_DIR/commands" {done}>"$LAB_DIR/done"
while read -r -u "$commands" -a command; do
    "${command[@]}" {commands}<&- {done}>&- >>"$LAB_DIR/log/lab" 2>&1
    echo $? >&"$done"
done
