# SPDX-License-Identifier: BSD-3-Clause
# Hosts with kernels of their own: User-Mode Linux with open-iscsi, multipathd and
# dm-multipath.  lab.sh reads this file.
# shellcheck shell=bash
#
# LAB_BACKEND=kernel, set before lab_enter, makes every host such a one.  The lab's
# functions work as they do on iscsi://: in_host, lab_start and ctl run inside, and
# the sockets of plugin and proxy are forwarded to their usual paths outside.  Use
# lab_signal for SIGSTOP and SIGKILL, because LAB_PID holds a stand-in.
#
# A host sees the machine's files, except for /etc, /run, /dev and /var/lib.  It
# has one processor.  Starting a program there is slow, so keep loads and judges
# outside.  KERNEL_UBLK=1 gives it Debian 13's kernel with ublk.  KERNEL_ARRAYS=1 gives
# it a current one that also has the ALUA handler, NVMe over TCP and Fibre Channel (fc.sh).
# With that kernel, KERNEL_CPUS=N gives it up to four processors.

LAB_BACKEND=${LAB_BACKEND:-iscsi}
# A host that is the control has no detour: it has LUN 2, open-iscsi's default
# timers and no_path_retry queue.  Set LAB_CONTROL=plain before lab_enter.
LAB_CONTROL=${LAB_CONTROL-}
# shellcheck disable=SC2034 # for lab.sh and the scripts
KERNEL_DEVICE=/dev/mapper/mpatha
KERNEL_PACKAGES=${KERNEL_PACKAGES:-$LAB_TOP/build/kernel-host}
KERNEL_LINUX=$KERNEL_PACKAGES # holds the kernel and its modules
[[ ! ${KERNEL_UBLK-} ]] || KERNEL_LINUX=${KERNEL_PACKAGES%/*}/kernel-ublk
# A newer User-Mode Linux, laid out like build/kernel-ublk, needs much less CPU time.
KERNEL_LINUX=${LAB_LINUX:-$KERNEL_LINUX} KERNEL_RECIPE=kernel-ublk
[[ ! ${KERNEL_ARRAYS-} ]] ||
    KERNEL_LINUX=${KERNEL_PACKAGES%/*}/kernel-arrays KERNEL_RECIPE=kernel-arrays
# multipath's default, service-time, avoids a path on which a request hangs.
KERNEL_SELECTOR=${KERNEL_SELECTOR:-round-robin}
KERNEL_CABLES=(san1 san2 net1 net2 admin) # admin is the test's, and is never cut
KERNEL_TURN=$SRANDOM # hosts take the processors in turn; each lab begins at random
AGENT=$BUILD/tests/tools/agent

# has_kernel HOST
has_kernel() {
    [[ $1 != san && ($LAB_BACKEND == kernel || $1 == "$LAB_CONTROL") ]]
}

# kernel_unpack - Debian's packages, once.  Installing open-iscsi would start it.
kernel_unpack() (
    local new=$KERNEL_PACKAGES.new deb libraries
    mkdir -p "${KERNEL_PACKAGES%/*}" && exec 9>"$KERNEL_PACKAGES.lock" && flock 9 || exit
    [[ ! -d $KERNEL_PACKAGES ]] || exit 0
    mapfile -t libraries < <(apt-cache depends open-iscsi | grep -Eo 'lib(isns|openiscsi)[a-z0-9]*')
    rm -rf "$new" && mkdir -p "$new/lib" && cd "$new" &&
        apt-get download user-mode-linux open-iscsi "${libraries[@]}" || exit
    for deb in *.deb; do
        dpkg -x "$deb" . && rm "$deb" || exit
    done
    ln -s ../usr/lib/uml/modules lib/modules && mv "$new" "$KERNEL_PACKAGES"
)

# kernel_possible - or why not, on standard output.  Needs the real network.
kernel_possible() {
    local program why
    [[ ! ${SANITIZE-} ]] || { echo "sanitizers do not run under User-Mode Linux" && return 1; }
    for program in apt-get multipathd modprobe /lib/systemd/systemd-udevd; do
        PATH=$PATH:/usr/sbin:/sbin command -v $program >/dev/null ||
            { echo "$program is not installed" && return 1; }
    done
    [[ -w /dev/net/tun ]] || { echo "hosts with kernels need /dev/net/tun" && return 1; }
    kernel_unpack >/dev/null 2>&1 ||
        { echo "user-mode-linux is not installed, and cannot be downloaded" && return 1; }
    [[ -d $KERNEL_LINUX ]] || why=$("$LAB_TOP/tests/lib/$KERNEL_RECIPE" "$KERNEL_LINUX" 2>&1) ||
        { echo "cannot build $KERNEL_RECIPE: ${why##*$'\n'}" && return 1; }
    [[ -e $KERNEL_LINUX/starts ]] && return
    # It panics when its first process exits, and signals its process group.
    TMPDIR=/dev/shm timeout -s KILL 120 setsid --wait "$KERNEL_LINUX/usr/bin/linux.uml" \
        mem=64M rootfstype=hostfs ro con=null con0=null,fd:1 \
        "uml_dir=$KERNEL_PACKAGES" init=/bin/true </dev/null 2>&1 |
        grep -a 'kill init! exitcode=0x00000000' >/dev/null ||
        { echo "User-Mode Linux does not start on this machine" && return 1; }
    : >"$KERNEL_LINUX/starts"
}

# kernel_agent HOST - the address of its agent.
kernel_agent() {
    echo "$(address "$1" admin):7000"
}

# kernel_files HOST - what kernel-init reads.
kernel_files() {
    local dir=$LAB_DIR/kernel-$1 lun=1 timers=recommended i
    # These timers are shorter than the manual's, to save time.
    local multipath=${KERNEL_POLLING-$'polling_interval 1\nmax_polling_interval 2'}
    multipath+=$'\nno_path_retry fail\nfast_io_fail_tmo '${LAB_FAST_IO_FAIL:-2}
    [[ $1 != "$LAB_CONTROL" ]] || lun=2 timers=default multipath='no_path_retry queue'
    mkdir -p "$dir"
    # Without uid_attribute, multipathd reads the WWID from sysfs.
    printf '%s\n' 'defaults {' 'user_friendly_names yes' 'find_multipaths no' \
        'path_grouping_policy multibus' "path_selector \"$KERNEL_SELECTOR 0\"" 'uid_attribute ""' \
        "$multipath" '}' >"$dir/multipath.conf"
    sed 's/scan = auto/scan = manual/' "$LAB_TOP/tests/lab/machine/iscsid-$timers.conf" \
        >"$dir/iscsid.conf"
    echo "${KERNEL_ISCSID-}" >>"$dir/iscsid.conf" # a test's own settings
    echo "InitiatorName=iqn.2026-11.test.lab:$1" >"$dir/initiatorname.iscsi"
    {
        echo "link set lo up"
        for i in "${!KERNEL_CABLES[@]}"; do
            echo "link set vec$i name ${KERNEL_CABLES[i]} up"
            [[ ${KERNEL_CABLES[i]} != fc-* ]] || continue
            echo "addr add $(address "$1" "${KERNEL_CABLES[i]}")/24 dev ${KERNEL_CABLES[i]}"
        done
    } >"$dir/network"
    printf '%s=%q\n' NAME "$1" TOP "$LAB_TOP" PACKAGES "$KERNEL_PACKAGES" AGENT "$AGENT" \
        ADDRESS "$(kernel_agent "$1")" RUNDIR "$LAB_RUN/$1" TARGET "$LAB_IQN" LUN "$lun" \
        LINUX "$KERNEL_LINUX" UBLK "${KERNEL_UBLK-}" PRELOAD "${KERNEL_PRELOAD-}" \
        PORTALS "$(address san san1) $(address san san2)" >"$dir/settings"
    printf 'exec 3>>%q\n' "$LAB_DIR/log/init-$1" >>"$dir/settings"
}

# kernel_adjust HOST DIRECTORY - a script may define it, to change those files.
kernel_adjust() { :; }

# kernel_plug HOST, kernel_unplug HOST - another kind of SAN defines them.  They run just
# before the power goes on or off, while the host's cables exist.
kernel_plug() { :; }
kernel_unplug() { :; }

# kernel_mac HOST INDEX - of that one of KERNEL_CABLES.
kernel_mac() {
    printf '02:00:00:00:%02x:%02x\n' "$2" "$(host_number "$1")"
}

# kernel_system HOST - prints the options for its memory, root and first process.
kernel_system() {
    kernel_bare_system
}

kernel_bare_system() {
    printf '%s\n' "mem=${KERNEL_MEMORY:-384M}" rootflags=/ "init=$LAB_TOP/tests/lib/kernel-init"
}

# kernel_processor - KERNEL_CPUS of those that this test may use.  A host's kernel and its
# programs wake each other all the time, which is slower across processors.
kernel_processor() {
    local i range ranges allowed=()
    read -ra ranges < <(sed -n 's/,/ /g; s/^Cpus_allowed_list://p' /proc/self/status)
    for range in "${ranges[@]}"; do
        mapfile -t -O ${#allowed[@]} allowed < <(seq "${range%-*}" "${range#*-}")
    done
    for ((i = 0; i < ${KERNEL_CPUS:-1}; i++)); do
        echo "${allowed[(KERNEL_TURN + i) % ${#allowed[@]}]}"
    done | paste -sd ,
}

# kernel_boot HOST - with its cables; nobody waits for it.
kernel_boot() {
    local i cable mac system options
    kernel_files "$1"
    kernel_adjust "$1" "$LAB_DIR/kernel-$1"
    system=$(kernel_system "$1") || return 1
    mapfile -t options <<<"$system"
    [[ ! ${KERNEL_CPUS-} ]] || options+=("ncpus=$KERNEL_CPUS")
    for i in "${!KERNEL_CABLES[@]}"; do
        cable=$1-${KERNEL_CABLES[i]}
        mac=$(kernel_mac "$1" "$i")
        options+=("vec$i:transport=tap,ifname=$cable,depth=128,gro=1,mac=$mac")
        printf '%s\n' "tuntap add $cable mode tap" \
            "link set $cable master ${KERNEL_CABLES[i]} up" | ip -batch - || return 1
    done
    kernel_plug "$1" || return 1
    KERNEL_TURN=$((KERNEL_TURN + 1))
    TMPDIR=/dev/shm taskset --cpu-list "$(kernel_processor)" \
        setsid "$KERNEL_LINUX/usr/bin/linux.uml" rootfstype=hostfs rw \
        "${options[@]}" seccomp=auto con=null \
        con0=null,fd:1 nbd.nbds_max=0 "uml_dir=$LAB_DIR/kernel-$1" "DIR=$LAB_DIR/kernel-$1" \
        >>"$LAB_DIR/log/kernel-$1" 2>&1 </dev/null &
    LAB_PID["kernel-$1"]=$!
}

# kernel_wait HOST - until it has its multipath device with both paths.
kernel_wait() {
    local end=$((SECONDS + 300))
    until in_host "$1" true 2>/dev/null; do
        running "kernel-$1" && ((SECONDS < end)) || return 1
        nap 200
    done
    [[ ! ${KERNEL_CPUS-} || $(in_host "$1" nproc) == "$KERNEL_CPUS" ]] ||
        { echo "# $KERNEL_LINUX does not start $KERNEL_CPUS processors" && return 1; }
}

# kernel_off HOST - power off.  The cables go too.
kernel_off() {
    local cable
    kernel_unplug "$1"
    # The kernel first: it panics if it sees one of its processes killed from outside.
    kill -KILL "${LAB_PID["kernel-$1"]}"
    kill -KILL -- "-${LAB_PID["kernel-$1"]}" 2>/dev/null
    lab_kill "kernel-$1" KILL
    for cable in "${KERNEL_CABLES[@]}"; do
        ip link del "$1-$cable"
    done
}

# kernels_up - boots all hosts that have kernels, side by side.
kernels_up() {
    local h hosts=()
    for h in "${LAB_HOSTS[@]}" $LAB_CONTROL; do
        ! has_kernel "$h" || hosts+=("$h")
    done
    ((${#hosts[@]} > 0)) || return 0
    printf '%s\n' "link add admin type bridge" "link set admin up" \
        "addr add $(address san admin)/24 dev admin" | ip -batch - || return 1
    for h in "${hosts[@]}"; do
        kernel_boot "$h" || return 1
    done
    for h in "${hosts[@]}"; do
        kernel_wait "$h" || return 1
    done
}

# kernel_forward HOST PATH... - these sockets of the host are also outside.  What
# an earlier process left under these names is removed.
kernel_forward() {
    local host=$1 path name
    shift
    has_kernel "$host" || return 0
    in_host "$host" rm -f "$@"
    for path; do
        name=forward-$host-${path##*/}
        lab_kill "$name" KILL
        "$AGENT" forward "$path" "$(kernel_agent "$host")" "$path" &
        LAB_PID["$name"]=$!
    done
}
