# SPDX-License-Identifier: BSD-3-Clause
# A cluster for detour-site-test: three servers (servers.sh) with the packages and ssh.
# shellcheck shell=bash
#
# detour serves the LUN "disk" to a verifying guest on a and b.  The other multipath
# device, SPARE, queues I/O, as a LUN that detour does not know would.

# shellcheck disable=SC2034 # for the lab
LAB_BACKEND=kernel KERNEL_ARRAYS=1 LAB_LUN_SIZE=64M PATIENCE_MS=240000
# shellcheck source=tests/lib/lab.sh
. "$(dirname "${BASH_SOURCE[0]}")/lab.sh"
# shellcheck source=tests/lib/servers.sh
. "$LAB_LIB/servers.sh"
# shellcheck source=tests/array/san.sh
. "$LAB_TOP/tests/array/san.sh"

SERVER_KIND=ssh SERVER_ALSO=(openssh-server openssh-client python3 sg3-utils) LAB_REGION=2
# A host has one slow processor, which Python and systemd keep busy for seconds.
LAB_LUN_CONFIG+=$(printf '\n%s' {probe,standby}_interval=1s {probe,io,link}_timeout=4s open_timeout=20s slow_factor=0)
SPARE_FILE=lun1 GUESTS=(a b)

# site_enter ARGUMENTS... - in place of lab_enter.
site_enter() {
    [[ ${LAB_DIR-} ]] || set_up machine_packages
    servers_enter "$@"
}

server_software() {
    mkdir "$1/root/deb" && cp "$BUILD"/deb/{nbdkit-plugin-detour,detour-{tools,proxy,health,site-test}}_*.deb "$1/root/deb" &&
        machine_chroot "$1" sh -c 'dpkg --install /root/deb/*.deb'
}

server_prepare() {
    local h
    server_unprivileged "$2"
    # All servers come from one image, so its host key also serves as root's.
    install -D -m 600 "$2/etc/ssh/ssh_host_ed25519_key" "$2/root/.ssh/id_ed25519"
    install -m 600 "$2/etc/ssh/ssh_host_ed25519_key.pub" "$2/root/.ssh/authorized_keys"
    for h in "${LAB_HOSTS[@]}"; do
        echo "$(address "$h" net1) $h" >>"$2/etc/hosts"
        echo "$h $(<"$2/etc/ssh/ssh_host_ed25519_key.pub")" >>"$2/root/.ssh/known_hosts"
    done
    sed -i 's/no_path_retry fail/no_path_retry queue/' "$2/etc/multipath.conf"
    echo 'KexAlgorithms curve25519-sha256' >"$2/etc/ssh/sshd_config.d/lab.conf"
}

# typed HOST LINE - a step that the rest depends on.
typed() {
    local said
    said=$(server "$@" 2>&1) || lab_failed "$1# $2"$'\n'"$said"
}

site_host_up() {
    local h hosts=() init="detourctl init --yes"
    server_booted "$1" || lab_failed "$1 does not boot"
    for h in "${LAB_HOSTS[@]}"; do hosts+=("$h=$(address "$h" net1),$(address "$h" net2)"); done
    machine_config "$1" && rm "$(server_root "$1")/etc/detour/detour.conf"
    typed "$1" "until [ -e /sys/bus/scsi/devices/0:0:0:2/block/*/holders/dm-* ]; do sleep 1; done
        $init ${hosts[*]} disk=/dev/disk/by-id/dm-uuid-\$(cat /sys/bus/scsi/devices/0:0:0:2/block/*/holders/*/dm/uuid) >/run/init
        sed -n '/^The changes/,\$s/^    //p' /run/init | sh -e
        sed -i 's/^driver = auto/driver = nbd\n${LAB_LUN_CONFIG//$'\n'/\\n}/' /etc/detour/detour.conf
        systemctl enable --now detour-proxy detour-health detour-plugin@disk detour-device@disk"
}

site_up() {
    local h booting=()
    lab_up
    for h in "${LAB_HOSTS[@]}"; do
        site_host_up "$h" &
        booting+=($!)
    done
    for h in "${booting[@]}"; do wait "$h" || exit 1; done
    for h in "${LAB_HOSTS[@]}"; do server_forward "$h"; done
    eventually cluster_passes || lab_failed "the cluster does not pass: $(cluster_passes 2>&1)"
    for h in "${GUESTS[@]}"; do
        typed "$h" "qemu-nbd --fork --persistent --shared=8 --cache=none -f raw -k /run/guest.nbd /dev/detour/disk"
        "$AGENT" forward "$(socket "$h")" "$(kernel_agent "$h")" /run/guest.nbd &
        eventually test -S "$(socket "$h")"
        load_start "$h" --depth 2 --rate 20
    done
    # shellcheck disable=SC2034 # for the scripts
    SPARE=/dev/mapper/$(server_map a 1)
    PRISTINE=$(traces)
}

cluster_passes() {
    local h
    for h in "${LAB_HOSTS[@]}"; do
        route_is "$h" local && peers_serve "$h" && in_host "$h" detourctl status || return 1
    done
}

# spare_keys - those on the spare LUN.
spare_keys() {
    array keys 1
}

# traces - all that the test could leave behind, on the hosts and the spare LUN.
traces() {
    local h
    for h in "${LAB_HOSTS[@]}"; do
        # shellcheck disable=SC2016 # the host's shell expands it
        server "$h" 'cat /sys/bus/scsi/devices/*:1/state | xargs
            dmsetup table --target multipath | grep -c queue_if_no_path || :
            ip -brief link | awk "{ print \$1, \$2 }" | xargs
            ls -d /run/detour-site-test /run/systemd/transient/detour* 2>/dev/null || :
            pgrep -af "^\S*(python3|nbdkit|detour-proxy|blockcheck) .*site-test" || :'
        (cd "$(server_root "$h")" && find etc/{detour,multipath,systemd} usr/libexec/detour -type f | sort | xargs cat | cksum)
    done
    spare_keys
    cksum <"$LAB_DIR/$SPARE_FILE"
}

is_pristine() {
    [[ $(traces) == "$PRISTINE" ]] || { nap 3000 && return 1; } # asking is expensive
}

# site_start ARGUMENT... - on a, in the background.  It reads what site_answer types.
site_start() {
    : >"$LAB_DIR/log/site"
    typed a 'rm -f /root/result /run/answers; mkfifo /run/answers'
    lab_start site a sh -c 'cd /root && exec detour-site-test --output result "$@" <>/run/answers' sh "$@"
}

site_answer() {
    typed a "echo $1 >/run/answers"
}

# site_ends NAME STATUS PATTERN - checks how the test ends.
site_ends() {
    local status
    load_ended site 1200000
    status=$?
    if ((status == $2)) && grep -Eq -- "$3" "$LAB_DIR/log/site"; then
        pass "$1 ($(grep -Em 1 -- "$3" "$LAB_DIR/log/site"))"
    else
        fail "$1" "exit status $status; wanted $2 and /$3/"$'\n'"$(cat "$LAB_DIR/log/site")"$'\n'"$(
            sed -n '/^verdict/,$p' "$(server_root a)/root/result" | tail -n "${LAB_DUMP_LINES:-600}"
        )"
    fi
}

# site_says PATTERN - waits for it.
site_says() {
    eventually logged site "$1" || lab_failed "the site test does not say /$1/"
}

# expect_clean WHEN - the hosts have cleaned up, or soon do.
expect_clean() {
    eventually is_pristine
    is "$1: no path, key, data, unit or file is changed" "$(traces)" "$PRISTINE"
    check "$1: status passes on all hosts" eventually cluster_passes
}

# guests_stop - they have seen no error and no wrong data.
guests_stop() {
    local h
    for h in "${GUESTS[@]}"; do
        load_stop "$h"
        is "the guest on $h has seen no error and no wrong data in $(load_value "$h" total ops) requests" $? 0
    done
}

# route_changes - of the LUN "disk", on all hosts.
route_changes() {
    local h
    for h in "${LAB_HOSTS[@]}"; do status "plugin-$h-vm" route.changes; done | xargs
}
