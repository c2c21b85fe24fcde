# SPDX-License-Identifier: BSD-3-Clause
# The lab's hosts as machines: on each a bare Debian of this release, with
# systemd, in a container on the host's cables.
# shellcheck shell=bash
#
# debootstrap fetches it once, into build/debian; a machine's changes are its own.
# MACHINE_SUITE names another Debian release, such as trixie.

MACHINE_CACHE=$LAB_TOP/build/debian${MACHINE_SUITE:+-$MACHINE_SUITE}

# machine_packages - make deb, unless they are newer than all that they are made of.
# This and the functions below return a status for set_up.
machine_packages() {
    local newer
    command -v dh >/dev/null || { echo "debhelper is not installed" && return 1; }
    mkdir -p "$BUILD"
    { # A second build would replace the packages under the first one's test.
        flock 9
        newer=$(cd "$LAB_TOP" && find Makefile NEWS.md README.md common ctl debian deploy \
            device docs health lun plugin proxy \
            -newer "$(echo "$BUILD"/deb/detour-tools_*)" 2>&1)
        [[ ! $newer ]] || "$LAB_TOP/deploy/make-deb" "$BUILD" >&2 ||
            { echo "make deb fails" && return 2; }
    } 9>"$BUILD/machine-packages.lock"
}

# machine_packages_from_git DIR - make deb on the machines' bare Debian, in a clone of
# this tree's last commit.
machine_packages_from_git() {
    git -C "$LAB_TOP" rev-parse --verify --quiet HEAD >/dev/null 2>&1 ||
        { echo "this tree has no git history" && return 1; }
    machine_prepare machine_build "$1"
}

machine_build() {
    local root=$MACHINE_CACHE/builder
    rm -rf --one-file-system "$root" "$1" && cp -a "$MACHINE_CACHE/root" "$root" &&
        git clone --quiet --bare --depth=2 "file://$LAB_TOP" "$root/detour.git" &&
        # apt fetches GCC 16 from the mirror with this machine's settings.
        { apt-config dump | grep -E '^Acquire::(Check-|https?::Proxy)'
            echo 'APT::Get::Assume-Yes "true";'; } >"$root/etc/apt/apt.conf.d/yes" &&
        machine_chroot "$root" env -u BUILD -u MAKEFLAGS -u SANITIZE sh -ec "
            apt-get --quiet --no-install-recommends install gcc make git
            git clone file:///detour.git /detour
            make -C /detour deb" &&
        mv "$root/detour/build/deb" "$1" && rm -rf --one-file-system "$root"
}

# machines_possible [PACKAGE-FILE...] - or why not, on standard output.  What these
# need is fetched too, since the lab has no network but its own.
machines_possible() {
    local program
    ((EUID == 0)) || { echo "machines need root" && return 1; }
    for program in debootstrap systemd-nspawn qemu-nbd; do
        command -v "$program" >/dev/null ||
            { echo "$program is not installed" && return 1; }
    done
    machine_prepare machine_fetch "$@"
}

# machine_prepare COMMAND... - once the bare Debian is there, which needs a mirror.
machine_prepare() {
    local status
    mkdir -p "$MACHINE_CACHE"
    (
        flock 9 && machine_debian || exit 1 # another run may hold the lock
        "$@" || exit 2
    ) 9>"$MACHINE_CACHE/lock" >"$MACHINE_CACHE/log" 2>&1 && return
    status=$?
    echo "Debian for machines is not installed: see $MACHINE_CACHE/log"
    return $status
}

# machine_chroot ROOT COMMAND... - with this machine's network.  The test's TMPDIR
# does not exist there, and packages' scripts would fail without it.  /proc is read-only,
# or they could change the settings of this machine's kernel.
machine_chroot() {
    # shellcheck disable=SC2016 # $0 and $@ are the inner shell's
    cp /etc/resolv.conf "$1/etc" &&
        env -u TMPDIR DEBIAN_FRONTEND=noninteractive unshare --mount --pid --fork \
            sh -c 'mount -rt proc proc "$0/proc" && chroot "$0" "$@"' "$@"
}

machine_debian() {
    local root=$MACHINE_CACHE/root
    [[ ! -e $MACHINE_CACHE/complete ]] || return 0
    rm -rf "$root"
    debootstrap --variant=minbase --include=systemd-sysv,dbus,udev \
        "${MACHINE_SUITE:-$(. /etc/os-release && echo "$VERSION_CODENAME")}" "$root" &&
        machine_chroot "$root" apt-get --quiet update &&
        machine_chroot "$root" apt-get --quiet --yes --no-install-recommends install procps &&
        touch "$MACHINE_CACHE/complete"
}

# machines_with NAME PACKAGE... - from now on machines have these installed.
# The first call with a NAME fills its cache, if it can: see machines_possible.
machines_with() {
    local bare=$MACHINE_CACHE
    MACHINE_CACHE=$bare/$1
    [[ ! -e $MACHINE_CACHE/complete ]] || return 0
    mkdir -p "$MACHINE_CACHE"
    (
        root=$MACHINE_CACHE/root
        flock 9 && MACHINE_CACHE=$bare machine_debian || exit 1
        [[ ! -e $MACHINE_CACHE/complete ]] || exit 0
        rm -rf "$root" && cp -a "$bare/root" "$root" &&
            machine_chroot "$root" apt-get --quiet --yes --no-install-recommends \
                install "${@:2}" &&
            touch "$MACHINE_CACHE/complete"
    ) 9>"$bare/lock" >"$MACHINE_CACHE/log" 2>&1
}

machine_fetch() {
    local root=$MACHINE_CACHE/root
    (($# > 0)) || return 0
    rm -rf "$root/packages" && mkdir "$root/packages" &&
        cp "$@" "$root/packages" &&
        machine_chroot "$root" sh -c 'apt-get --quiet --yes --no-install-recommends \
            --download-only install /packages/*.deb'
}

# machine_cgroup HOST - in a shared control group, one machine's systemd would wait for
# the services of another, or kill them.
machine_cgroup() {
    local root=/sys/fs/cgroup
    [[ ! -d $root/unified ]] || root+=/unified
    echo "$root$(sed -n 's/^0:://p' /proc/self/cgroup)/${LAB_DIR##*/}-$1"
}

# machine_boot HOST - with nothing of ours installed.  bpf: or systemd could not
# enforce a unit's list of devices.
machine_boot() {
    local host=$1 dir=$LAB_DIR/machine-$1
    mkdir -p "$dir"/{upper,work,root} &&
        mount -t overlay "machine-$host" -o "lowerdir=$MACHINE_CACHE/root" \
            -o "upperdir=$dir/upper,workdir=$dir/work" "$dir/root" || return 1
    echo "$host" >"$dir/root/etc/hostname"
    systemd-id128 new >"$dir/upper/id" && mv "$dir/upper/id" "$dir/root/etc/machine-id"
    # shellcheck disable=SC2016 # for sh
    SYSTEMD_NSPAWN_UNIFIED_HIERARCHY=1 lab_start "machine-$host" "$host" \
        sh -c 'mkdir -p "$0" && echo 0 >"$0/cgroup.procs"; exec "$@"' "$(machine_cgroup "$host")" \
        systemd-nspawn --directory="$dir/root" --machine="$host" --boot \
        --register=no --keep-unit --console=pipe --capability=CAP_BPF \
        --system-call-filter=bpf
    within 60000 machine_runs "$host" || return 1
    # where the lab looks for a host's sockets
    rm -rf "${LAB_RUN:?}/$host"
    ln -s "/proc/$(machine_init "$host")/root/run/detour" "$LAB_RUN/$host"
}

machines_off() {
    local host
    for host in "${LAB_HOSTS[@]}"; do
        lab_kill "machine-$host" KILL
        umount --lazy "$LAB_DIR/machine-$host/root"
        echo 1 2>/dev/null >"$(machine_cgroup "$host")/cgroup.kill"
        within 2000 find /sys/fs/cgroup -type d -path "*/${LAB_DIR##*/}-$host*" -delete || :
    done
}

machine_init() {
    pgrep --parent "${LAB_PID[machine-$1]}"
}

machine_runs() {
    [[ $(machine "$1" systemctl is-system-running) == running ]]
}

# machine HOST COMMAND... - on that host.
machine() {
    local init
    init=$(machine_init "$1") || return 1
    shift
    nsenter --target "$init" --all -- env -i HOME=/root LC_ALL=C.UTF-8 \
        PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin \
        DEBIAN_FRONTEND=noninteractive "$@"
}

# machine_config HOST - its certificate and detour.conf, as in docs/libvirt.md.
machine_config() {
    local etc=$LAB_DIR/machine-$1/root/etc/detour
    LAB_RUN=$LAB_DIR/unused LAB_CA=/etc/detour/ca-cert.pem LAB_CRL=/etc/detour/ca-crl.pem \
        LAB_CERT=/etc/detour/cert.pem LAB_KEY=/etc/detour/key.pem host_config "$1"
    mkdir -p "$etc"
    grep -vE '^(run|state)dir' "$LAB_DIR/$1/detour.conf" >"$etc/detour.conf"
    printf '\n[health]\ngroup = detour\n' >>"$etc/detour.conf"
    cp "$LAB_DIR"/pki/ca-{cert,crl}.pem "$etc" &&
        install -m 644 "$LAB_DIR/pki/hosts/$1-cert.pem" "$etc/cert.pem" &&
        install -m 600 "$LAB_DIR/pki/hosts/$1-key.pem" "$etc/key.pem"
}

# The plugin of the packaged unit, in the words of hosts.sh: client "main".
control_socket() {
    case $1 in
    proxy-*) echo "$LAB_RUN/${1#proxy-}/proxy.sock" ;;
    plugin-*-*) echo "$LAB_RUN/$(cut -d - -f 2 <<<"$1")/plugin-$LAB_LUN-main.sock" ;;
    esac
}

# vm_start HOST - the host's LUN as a VM has it: through QEMU, with a reconnect
# delay.  The loads run behind it.
vm_start() {
    lab_start "vm-$1" "$1" qemu-nbd --persistent --shared=16 --cache=none \
        --socket="$(socket "$1")" --image-opts \
        "driver=nbd,server.type=unix,server.path=$LAB_RUN/$1/$LAB_LUN.nbd,reconnect-delay=60"
    eventually test -S "$(socket "$1")"
}
socket() {
    echo "$LAB_DIR/vm-$1.nbd"
}
