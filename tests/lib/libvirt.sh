# SPDX-License-Identifier: BSD-3-Clause
# A real libvirtd on the lab's hosts a and b, and a VM whose disk is defined as in
# the manual.  Works in the lab of namespaces and in the guest of one-guest.sh.
# shellcheck shell=bash
#
# The VM is tests/lab/machine/small-vm.c.  It verifies its disk in rounds, and
# stops at the first I/O error or wrong block.

LIBVIRT_HOST=a # where the VM runs

# libvirt_dir HOST - holds that host's /etc/libvirt, /run/libvirt and so on.
libvirt_dir() {
    echo "$LAB_DIR/libvirt-$1"
}

# libvirt_start HOST [SOURCE TARGET]... - each SOURCE is bound to its TARGET for
# this daemon and its VMs.  Nobody waits.
libvirt_start() {
    local host=$1 dir driver
    dir=$(libvirt_dir "$1")
    shift
    mkdir -p "$dir"/{etc,run,lib/libvirt,log/libvirt} "$LAB_DIR/cache/libvirt" /run/libvirt
    # libvirt looks its default user up before it reads its configuration.
    { cat /etc/passwd && echo 'libvirt-qemu:x:64055:64055::/:/bin/false'; } >"$dir/passwd"
    { cat /etc/group && printf '%s:x:64055:\n' libvirt-qemu kvm; } >"$dir/group"
    printf '%s\n' 'auth_unix_rw = "none"' 'unix_sock_group = "root"' \
        "host_uuid = \"$(</proc/sys/kernel/random/uuid)\"" >"$dir/etc/libvirtd.conf"
    printf '%s\n' "security_driver = \"${LIBVIRT_SECURITY:-none}\"" \
        'user = "root"' 'group = "root"' \
        'dynamic_ownership = 0' 'cgroup_controllers = []' 'namespaces = []' \
        'stdio_handler = "file"' >"$dir/etc/qemu.conf"
    # Only this driver: the others would manage the machine's networks and devices.
    mkdir "$dir/drivers"
    for driver in /usr/lib*/{,*/}libvirt/connection-driver/libvirt_driver_qemu.so; do
        [[ ! -e $driver ]] || ln -sf "$driver" "$dir/drivers"
    done
    # shellcheck disable=SC2016 # for the inner shell
    lab_start "libvirt-$host" "$host" env "LIBVIRT_DRIVER_DIR=$dir/drivers" "PATH=$PATH" unshare -m -u bash -ec '
        hostname "$0"
        while (($#)); do
            mount --bind "$1" "$2"
            shift 2
        done
        exec libvirtd --pid-file /run/libvirt/pid' "$host" "$dir/passwd" /etc/passwd "$dir/group" /etc/group \
        "$dir/etc" /etc/libvirt "$dir/run" /run/libvirt "$dir/lib" /var/lib \
        "$dir/log" /var/log "$LAB_DIR/cache" /var/cache "$@"
}

# libvirt_install_hook HOST - with a detourctl that knows that host's configuration.
# The daemon needs the directory bin of libvirt_dir in its PATH.
libvirt_install_hook() {
    local dir
    dir=$(libvirt_dir "$1")
    mkdir -p "$dir/bin" "$dir/etc/hooks/qemu.d"
    cp "$LAB_TOP/deploy/ha/vm-hook" "$dir/etc/hooks/qemu.d/detour"
    printf '#!/bin/sh\nexec %s --config %s "$@"\n' "$BUILD/detourctl" \
        "$LAB_DIR/$1/detour.conf" >"$dir/bin/detourctl"
    chmod +x "$dir/bin/detourctl"
}

libvirt_uri() {
    echo "qemu+unix:///system?socket=$(libvirt_dir "$1")/run/libvirt-sock"
}

# virsh_on HOST ARGUMENT...
virsh_on() {
    local inside=()
    ! has_kernel "$1" || inside=(in_host "$1")
    "${inside[@]}" timeout 300 virsh --quiet --connect "$(libvirt_uri "$1")" "${@:2}"
}

# libvirt_disk PATTERN FILE... - the first <disk> element that matches.  It gets
# error_policy='stop' unless it has a policy.
libvirt_disk() {
    awk -v pattern="$1" '
        /^ *<disk / { disk = ""; inside = 1 }
        inside { disk = disk $0 "\n" }
        inside && /<\/disk>/ {
            inside = 0
            if (disk !~ pattern)
                next
            if (disk !~ /error_policy=/)
                sub(/<driver /, "&error_policy=\"stop\" ", disk)
            printf "%s", disk
            exit
        }' "${@:2}" | grep .
}

# libvirt_define DISK [ELEMENTS] - prints the VM's definition.
#
# QEMU 7.2 without KVM loses pages that change during a migration if the memory is
# a multiple of 256 KiB.  libvirt rounds it to MiB, so a wrapper adds 8 KiB.
libvirt_define() {
    cat >"$LAB_DIR/qemu" <<END
#!$BASH
set -- "\${@/\"size\":16777216/\"size\":16785408}"
[[ \$* != *16785408* ]] || set -- "\$@" -m size=16392k
exec $(command -v qemu-system-x86_64) "\$@"
END
    chmod +x "$LAB_DIR/qemu"
    cat <<END
<domain type='qemu'>
  <name>vm</name>
  <memory unit='MiB'>16</memory>
  ${2-}
  <os><type arch='x86_64' machine='pc'>hvm</type>
      <kernel>$BUILD/tests/lab/small-vm</kernel></os>
  <devices>
    <emulator>$LAB_DIR/qemu</emulator>
    $1
    <serial type='file'>
      <source path='/var/log/console' append='on'/>
      <target type='isa-debug'/><address type='isa' iobase='0xe9'/>
    </serial>
    <controller type='usb' model='none'/>
    <memballoon model='none'/>
  </devices>
</domain>
END
}

libvirt_console() {
    cat "$(libvirt_dir "$LIBVIRT_HOST")/log/console" 2>/dev/null
}

# libvirt_round - the last round that the VM has completed on its host.
libvirt_round() {
    libvirt_console | awk '$1 == "round" && $2 > n { n = $2 } END { print n + 0 }'
}

libvirt_round_above() {
    (($(libvirt_round) > $1))
}

# libvirt_expect_io WHEN - a check: the VM completes a whole round.
libvirt_expect_io() {
    within 60000 libvirt_round_above 0
    if within 60000 libvirt_round_above $(($(libvirt_round) + 1)); then
        pass "the VM verifies its disk on $LIBVIRT_HOST: $1"
    else
        fail "the VM verifies its disk on $LIBVIRT_HOST: $1" \
            "$(libvirt_console | tail -n 3; virsh_on "$LIBVIRT_HOST" domstate --reason vm)"
    fi
}

libvirt_is_paused() {
    [[ $(virsh_on "$LIBVIRT_HOST" domstate --reason vm) == "paused (I/O error)" ]]
}

libvirt_resume() {
    virsh_on "$LIBVIRT_HOST" resume vm && nap 500 && ! libvirt_is_paused
}

# libvirt_migrate TO WHEN
libvirt_migrate() {
    local last
    last=$(libvirt_round)
    check "live migration $2" virsh_on "$LIBVIRT_HOST" migrate vm --live \
        --desturi "$(libvirt_uri "$1")" --migrateuri "unix://$LAB_DIR/migration-$1"
    LIBVIRT_HOST=$1
    check "the VM counts on from round $last" within 60000 libvirt_round_above "$last"
    libvirt_expect_io "after the migration"
}

libvirt_backup_is_done() {
    virsh_on "$LIBVIRT_HOST" domjobinfo vm --completed --keep-completed |
        tr -d '\n' | grep -E 'Completed.*Backup'
}

# libvirt_is_one_moment FILE ROUND - every block holds its own number, and is of
# one of two successive rounds, neither before ROUND.
libvirt_is_one_moment() {
    head -c $((32 * 4096)) "$1" | od -An -v -tu4 | awk -v least="$2" '
        { for (i = 1; i <= NF; i++) {
              round = int($i / 32)
              wrong += $i % 32 != int(words / 1024)
              if (!words++ || round < low) low = round
              if (round > high) high = round } }
        END { print words, "words,", wrong, "wrong, rounds", low, "to", high
              exit words != 32 * 1024 || wrong || low < least || high > low + 1 }'
}

libvirt_backup() {
    local before
    before=$(libvirt_round)
    cat >"$LAB_DIR/backup.xml" <<END
<domainbackup><disks><disk name='vda' type='file'>
  <target file='$LAB_DIR/backup'/><driver type='raw'/>
</disk></disks></domainbackup>
END
    check "a backup begins" virsh_on "$LIBVIRT_HOST" backup-begin vm "$LAB_DIR/backup.xml"
    check "it completes" within 120000 libvirt_backup_is_done
    check "and shows the disk at one moment" libvirt_is_one_moment "$LAB_DIR/backup" "$before"
}

libvirt_cut_paths() {
    cut_path "$1" 1
    cut_path "$1" 2
}

# libvirt_story DISK RECONNECTS - the daemons and the plugins have been started,
# with a queue_limit.  RECONNECTS: yes if a restart of the plugin is only a pause.
libvirt_story() {
    local host
    for host in a b; do
        within 60000 test -S "$(libvirt_dir $host)/run/libvirt-sock" ||
            lab_failed "libvirtd of $host does not run"
    done
    libvirt_define "$1" >"$LAB_DIR/vm.xml"
    virsh_on a create "$LAB_DIR/vm.xml" >"$LAB_DIR/log/create" 2>&1 ||
        lab_failed "libvirt does not start the VM"
    libvirt_expect_io "it has booted"

    kill_plugin a
    if [[ $2 == yes ]]; then
        start_plugin a
    else
        check "without a reconnect delay the VM is paused" within 30000 libvirt_is_paused
        start_plugin a
        check "and can be resumed" within 30000 libvirt_resume
    fi
    libvirt_expect_io "after a restart of the plugin"

    libvirt_cut_paths a
    expect_route a "redirected *"
    libvirt_expect_io "after a failover"
    libvirt_backup
    libvirt_migrate b "from a redirected host"
    libvirt_migrate a "to a redirected host"

    libvirt_cut_paths b
    check "error_policy='stop' pauses the VM after queue_limit" \
        within 60000 libvirt_is_paused
    heal_paths a
    heal_paths b
    expect_route a local 60000
    check "it can be resumed" within 30000 libvirt_resume
    libvirt_expect_io "it has seen no error"
    check "it is stopped" virsh_on a destroy vm
}
