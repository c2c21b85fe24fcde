# SPDX-License-Identifier: BSD-3-Clause
# Hosts with kernels (kernel.sh) that boot the bare Debian of machines.sh.  systemd
# runs Debian's units for udev, open-iscsi, multipathd and LVM, and ours.
# shellcheck shell=bash
#
#     LAB_BACKEND=kernel; . lab.sh; . servers.sh; servers_enter "$@"; lab_up
#
# detour is then installed, but not configured.  A server does not see the machine's
# files; the script sees a server's below server_root.  The journal is in
# log/kernel-HOST.  A server keeps its disk from power_off to power_on.

# shellcheck source=tests/lib/machines.sh
. "$LAB_LIB/machines.sh"

SERVER_MEMORY=512M
SERVER_OPTIONS=()             # for the kernel
SERVER_KIND='' SERVER_ALSO=() # a script's further packages, and a name for their cache
SERVER_PACKAGES=(lvm2 multipath-tools open-iscsi iproute2 kmod openssl perl qemu-utils nbdkit libnbd0
    libjansson4 liburing2 libiscsi7 libmicrohttpd12 libcurl4 libcurl3-gnutls libnl-genl-3-200)

# servers_enter ARGUMENTS... - in place of lab_enter.
servers_enter() {
    [[ ${LAB_DIR-} ]] || set_up machines_possible
    machines_with server "${SERVER_PACKAGES[@]}" ||
        bail_out "no Debian for servers: see $MACHINE_CACHE/log"
    [[ ! ${SERVER_KIND-} ]] || machines_with "$SERVER_KIND" "${SERVER_ALSO[@]}" ||
        bail_out "no Debian with $SERVER_KIND: see $MACHINE_CACHE/log"
    lab_enter "$@"
}

# server_root HOST
server_root() {
    echo "$LAB_DIR/machine-$1/root"
}

# server_prepare HOST ROOT - a script's own changes before the first boot.
server_prepare() { :; }

# server_software ROOT - a script that installs the packages replaces this.
server_software() {
    MAKELEVEL=1 MAKEFLAGS='' make -s -C "$LAB_TOP" -o all install "BUILD=$BUILD" \
        "DESTDIR=$1" PREFIX=/usr && systemd-sysusers "--root=$1"
}

# The agent outlives all other units.  It does not wait for the login to the array.
server_units() {
    local units=$1/etc/systemd/system unit
    cat >"$units/lab.service" <<END
[Unit]
DefaultDependencies=no
Wants=network.target iscsid.service
Before=network.target network-online.target iscsid.service
[Service]
ExecStartPre=ip -batch /etc/lab-network
ExecStart=/usr/local/bin/agent serve $2
Environment=HOME=/root LVM_SUPPRESS_FD_WARNINGS=1
END
    # On hostfs every new file belongs to root, so the services must stay root.
    mkdir "$units/detour-.service.d"
    printf '%s\n' '[Service]' Environment=DETOUR_USER= >"$units/detour-.service.d/root.conf"
    ln -s ../lab.service "$units/multi-user.target.wants/"
    # On a busy machine, logind can miss the bus and delay the boot for minutes.
    for unit in {getty,timers}.target {e2scrub_reap,systemd-logind,ldconfig}.service; do
        ln -s /dev/null "$units/$unit"
    done
    printf '%s\n' Storage=volatile ForwardToConsole=yes >>"$1/etc/systemd/journald.conf"
}

# server_new HOST - its disk.  The mount is outside LAB_DIR, which is removed.
server_new() (
    local dir=$LAB_DIR/machine-$1 from=$LAB_DIR/kernel-$1 root=$LAB_RUN/root-$1
    umask 022
    mkdir -p "$dir"/{upper,work} "$root" && ln -s "$root" "$dir/root" &&
        mount -t overlay "server-$1" -o "lowerdir=$MACHINE_CACHE/root" \
            -o "upperdir=$dir/upper,workdir=$dir/work" "$root" &&
        mkdir -p "$root/lib/modules" &&
        mount --bind -o ro "$KERNEL_LINUX/lib/modules" "$root/lib/modules" &&
        server_software "$root" || exit
    echo "$1" >"$root/etc/hostname"
    systemd-id128 new >"$root/etc/machine-id"
    printf '%s\n' iscsi_tcp sd_mod sg dm-multipath dm-round-robin >"$root/etc/modules"
    cp "$AGENT" "$root/usr/local/bin"
    cp "$from/network" "$root/etc/lab-network"
    grep -v uid_attribute "$from/multipath.conf" >"$root/etc/multipath.conf"
    cp "$from"/{iscsid.conf,initiatorname.iscsi} "$root/etc/iscsi"
    for cable in san1 san2; do
        { printf 'node.%s\n' "name = $LAB_IQN" "conn[0].address = $(address san $cable)" 'conn[0].port = 3260' &&
            echo 'iface.transport_name = tcp' &&
            sed 's/startup = manual/startup = automatic/; s/scan = manual/scan = auto/' "$from/iscsid.conf"; } |
            install -D /dev/stdin "$root/etc/iscsi/nodes/$LAB_IQN/$(address san $cable),3260"
    done
    # The records have moved between Debian 12 and 13.
    mkdir -p "$root/var/lib/iscsi" && cp -r "$root/etc/iscsi/nodes" "$root/var/lib/iscsi"
    server_units "$root" "$(kernel_agent "$1")" && server_prepare "$1" "$root"
)

kernel_system() {
    [[ $1 != gw ]] || { kernel_bare_system && return; } # the gateway of nvme.sh
    [[ -e $LAB_DIR/machine-$1 ]] || server_new "$1" >>"$LAB_DIR/log/init-$1" 2>&1 || return 1
    printf '%s\n' "mem=$SERVER_MEMORY" "rootflags=$LAB_RUN/root-$1" init=/lib/systemd/systemd \
        systemd.show_status=no systemd.default_timeout_start_sec=300 net.ifnames=0 "${SERVER_OPTIONS[@]}"
}

# server HOST LINE - root types it there; it stops at the first error.
server() {
    in_host "$1" bash -ec "$2"
}

# server_booted HOST - waits for the end of the boot, and for LUN 1.
server_booted() {
    in_host "$1" timeout 300 sh -c "until [ -b $KERNEL_DEVICE ]; do sleep 2; done
        systemctl is-system-running --wait >/dev/null; udevadm settle"
}

# server_forward HOST - makes route_of, peers_serve and the like work for LAB_LUN.
server_forward() {
    local name path
    for name in "proxy-$1" "plugin-$1-vm"; do
        path=$(control_socket "$name")
        ! running "forward-$1-${path##*/}" || continue
        rm -f "$path"
        "$AGENT" forward "$path" "$(kernel_agent "$1")" "/run/detour/${path##*/}" &
        LAB_PID["forward-$1-${path##*/}"]=$!
    done
}

# server_unprivileged ROOT - for server_prepare.  The user detour can own files on a tmpfs.
server_unprivileged() {
    rm "$1/etc/systemd/system/detour-.service.d/root.conf"
    echo 'state /var/lib/detour tmpfs mode=700' >>"$1/etc/fstab"
}

# server_install HOST TREE BUILD - as the packages do, it restarts only the proxy.
server_install() {
    MAKELEVEL=1 MAKEFLAGS='' make -s -C "$2" -o all install "BUILD=$3" \
        "DESTDIR=$(server_root "$1")" PREFIX=/usr &&
        server "$1" 'systemctl daemon-reload; systemctl restart detour-proxy'
}

# server_map HOST LUN - the name of its multipath device.
server_map() {
    server "$1" "cat /sys/bus/scsi/devices/0:0:0:$2/block/*/holders/*/dm/name"
}

# server_holders HOST - of each thread that has a peer's or a VM's connection: the unit, the
# four user IDs, and the inheritable, permitted, effective and ambient capabilities.
server_holders() {
    # shellcheck disable=SC2016 # the host's shell expands it
    server "$1" 'user=$(id -u detour)
        for pid in $(ss -Hnptx | grep -E ":10810 |/run/detour/.*\.(nbd|fast) |\.control\.new " |
            grep -o "pid=[0-9]*" | cut -d= -f2 | sort -u); do
            echo $(basename $(tail -1 /proc/$pid/cgroup) .service) \
                $(grep -hE "^(Uid|Cap(Inh|Prm|Eff|Amb))" /proc/$pid/task/*/status | cut -f2- |
                    tr "\t" "\n" | sed -E "s/^0{16}$/none/; s/^.{16}$/some/; s/^$user$/detour/" | sort -u)
        done | sort'
}

# server_shutdown HOST SECONDS - an ordinary shutdown; fails if it takes longer.
server_shutdown() {
    local status
    in_host "$1" timeout 60 systemctl start --no-block --job-mode=replace-irreversibly poweroff.target
    within $(($2 * 1000)) server_is_off "$1"
    status=$?
    power_off "$1"
    return $status
} 2>/dev/null

server_is_off() {
    nap 500
    tail -n 5 "$LAB_DIR/log/kernel-$1" | grep -aqE 'reboot: (Power|System halted)'
}
