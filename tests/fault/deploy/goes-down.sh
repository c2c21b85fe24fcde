#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: root namespaces
# A host is rebooted while nobody reaches the LUN, with a file system on its device.
#
# Goal: it waits for the LUN, says so, and loses nothing.  With the LUN there it does not wait.
#
# Timeline: a writes to /vms, on /dev/detour/disk; all paths of a and of its peer go
# silent; a writes on, and is rebooted; the paths are back, and a goes down and comes up;
# it writes once more, and is rebooted at once.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
# shellcheck source=tests/lab/outside/debian.sh
. "$LAB_TOP/tests/lab/outside/debian.sh"
LAB_HOSTS=(a b)
BOOT=${BOOT:-400000} # ms: every instruction is translated
MACHINE_LIMIT=$BOOT
LIMIT=120000 # most of it the emulation's; systemd alone would wait for 3 minutes
if [[ ! ${LAB_DIR-} ]]; then
    set_up debian_possible
fi
lab_enter "$@"

# on COMMAND - of a; what it says is shown when a check fails.
on() {
    machine_sh a "$*"
}

dump() {
    tail -n 60 "$LAB_DIR/log/console-a" | sed 's/^/# /'
}

boot() {
    { debian_on a && machine_wait a "$BOOT"; } || lab_failed "a does not come up"
}

# goes_down NAME LIMIT_MS
goes_down() {
    local begin
    begin=$(now_ms)
    on "systemctl reboot --no-block"
    within 300000 machine_dead a
    at_most "$1" $(($(now_ms) - begin)) "$2"
}

lab_up
power_off a
start_proxy b
debian_new a || lab_failed "no Debian for a"
boot
check "its units start" on "systemd-sysusers && systemctl daemon-reload &&
    systemctl enable --now detour-proxy detour-plugin@$LAB_LUN detour-device@$LAB_LUN"
check "a file system" on "mkfs.ext4 -q /dev/detour/$LAB_LUN && mkdir /vms &&
    echo '/dev/detour/$LAB_LUN /vms ext4 _netdev,nofail,x-systemd.requires=detour-device@$LAB_LUN.service 0 0' >>/etc/fstab &&
    systemctl daemon-reload && systemctl start vms.mount &&
    echo synced >/vms/synced && sync"
black_hole a
black_hole b
on "dd if=/dev/zero of=/vms/cached bs=1M count=8" >/dev/null
on "systemctl reboot --no-block"
check "the console says why a waits" within $LIMIT logged console-a 'the shutdown waits for a route'
heal_path a 1
heal_path a 2
check "a goes down once the LUN is back" within 300000 machine_dead a

boot
check "the file system is there" within 60000 on "mountpoint /vms"
is "with what was synced" "$(on "cat /vms/synced")" synced
is "and what was cached" "$(on "stat -c %s /vms/cached")" $((8 << 20))
on "echo late >/vms/late"
goes_down "a goes down with the LUN" $LIMIT
check "the file system is clean" e2fsck -fn "$LAB_DIR/lun1"
is "what was written at last is there" \
    "$(debugfs -R "cat /late" "$LAB_DIR/lun1" 2>/dev/null)" late
((TAP_FAILED == 0)) || dump
lab_end
