# SPDX-License-Identifier: BSD-3-Clause
# The targets that Debian packages, for the scripts that run the tour on them.
# shellcheck shell=bash
#
# Set TARGET to lio, tgt or nvmet, and call target_up.  The target then runs in the
# script's own namespaces, with LUNs 1 to 4 on two addresses.  The tour's events read
# this file again, so all state is in the environment or in TARGET_DIR.

# shellcheck disable=SC2034 # for the lab
LAB_BACKEND=kernel KERNEL_ARRAYS=1 LAB_SLOW=${LAB_SLOW:-2}
# shellcheck source=tests/lib/lab.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lab.sh"
TARGET_LIB=$LAB_TOP/tests/tour/targets.sh
TARGET_GUEST=$LAB_TOP/tests/tour/target-guest
TARGET_IQN=iqn.2026-11.test.lab:san TARGET_NQN=nqn.2026-11.test.lab:san
PATIENCE_MS=120000

# target_start COMMAND... - in a process group that target_off can find.
target_start() {
    LD_PRELOAD="${LD_PRELOAD-} $BUILD/tests/tools/slowdisk.so" SLOW_DISK=$TARGET_DIR/delay \
        setsid "$@" >>"$TARGET_DIR/log/target" 2>&1 </dev/null &
    echo $! >"$TARGET_DIR/pid"
    disown
}

# target_off - a loss of power.  The LUNs keep every completed write.
target_off() {
    kill -KILL -- "-$(<"$TARGET_DIR/pid")"
}

in_guest() {
    "$AGENT" run 10.78.0.1:7000 "$@"
}

guest_on() {
    local n disks=()
    for n in {1..4}; do disks+=("ubd$n=$TARGET_DIR/lun$n"); done
    ip link show guest >/dev/null 2>&1 ||
        printf '%s\n' "tuntap add guest mode tap" "link set guest up" \
            "addr add 10.78.0.254/24 dev guest" | ip -batch - || return 1
    TMPDIR=/dev/shm target_start taskset --cpu-list "$(kernel_processor)" \
        "$KERNEL_LINUX/usr/bin/linux.uml" mem=512M root=none rootfstype=hostfs rootflags=/ rw \
        vec0:transport=tap,ifname=guest,depth=128,gro=1,mac=02:00:00:00:00:fe \
        "${disks[@]}" seccomp=auto con=null con0=null,fd:1 \
        console=tty0 "uml_dir=$TARGET_DIR" "DIR=$TARGET_DIR" "AGENT=$AGENT" "init=$TARGET_GUEST" -- boot
    eventually in_guest true
}

# SECTOR=4096 gives LIO such logical sectors.
lio_on() {
    guest_on && in_guest "$TARGET_GUEST" lio $TARGET_IQN "${SECTOR:-512}"
}

nvmet_on() {
    guest_on && in_guest "$TARGET_GUEST" nvmet $TARGET_NQN
}

# Its physical sectors have 4 KiB.
tgt_on() {
    local n LAB_RUN=$TARGET_DIR
    ip addr replace 10.78.0.1/24 dev lo || return 1
    TGT_IPC_SOCKET=$LAB_RUN/tgtd.sock target_start tgtd -f -C 1 \
        --iscsi portal=10.78.0.1:3260,portal=10.78.0.2:3260
    eventually tgt --op new --mode target --tid 1 -T $TARGET_IQN || return 1
    for n in 1 2 3 4; do
        tgt --op new --mode logicalunit --tid 1 --lun $n -b "$TARGET_DIR/lun$n" &&
            tgt --op update --mode logicalunit --tid 1 --lun $n \
                --params thin_provisioning=1,lbppbe=3 || return 1
    done
    tgt --op bind --mode target --tid 1 -I ALL
}

# target_up ARGUMENTS... - those of the script.  Sets PATHS.
target_up() {
    lab_enter "$@"
    export TARGET SECTOR TARGET_DIR=$LAB_DIR
    truncate -s 64M "$TARGET_DIR"/lun{1..4}
    { ip link set lo up && "${TARGET}_on"; } || lab_failed "$TARGET does not start"
    PATHS=(iscsi://10.78.0.{1,2}/"$TARGET_IQN"/1)
    [[ $TARGET != nvmet ]] || PATHS=(nvme://10.78.0.{1,2}/"$TARGET_NQN"1/1)
}

# tour OPTION... - on this target, with the events that were added.
tour() {
    TMPDIR=$TARGET_DIR "$LAB_TOP/tests/tour/tour" --slow-array ". ${TARGET_LIB@Q} && slow_disks" \
        "${TARGET_EVENTS[@]}" "$@" "${PATHS[@]}"
}

# ---- events ----------------------------------------------------------------

# add_events NAME... - of the functions below.
add_events() {
    local name
    local -A title=(
        [transition]="both ports are in transition for 8 s"
        [takeover]="the active and the standby port change places"
        [power_loss]="the target loses power, and starts after 10 s"
    )
    for name; do
        TARGET_EVENTS+=(--event "${title[$name]}=. ${TARGET_LIB@Q} && $name")
    done
}

# port_states STATE STATE - optimized, nonoptimized, standby or transition; ALUA or ANA.
port_states() {
    in_guest "$TARGET_GUEST" "${TARGET}_states" "$@"
}

transition() {
    port_states transition transition && nap 8000 &&
        port_states nonoptimized optimized && nap 6000 && port_states optimized optimized
}

takeover() {
    port_states optimized standby && nap 8000 &&
        port_states standby optimized && nap 12000 && port_states optimized optimized
}

# slow_disks - to about 100 writes a second.  tgt has 16 threads for each LUN.  A guest has
# one for all disks, and writes each page by itself.
slow_disks() {
    local ms=1
    [[ $TARGET != tgt ]] || ms=200
    truncate -s $ms "$TARGET_DIR/delay" && nap 30000 && rm "$TARGET_DIR/delay"
}

power_loss() {
    target_off && nap 10000 && "${TARGET}_on"
}
